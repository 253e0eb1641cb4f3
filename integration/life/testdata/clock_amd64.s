#include "textflag.h"

TEXT ·divertClock(SB), NOSPLIT, $0
	MOVQ runtime·vdsoClockgettimeSym(SB), AX
	MOVQ AX, ·kernelClock(SB)
	LEAQ shiftedClock<>(SB), AX
	MOVQ AX, runtime·vdsoClockgettimeSym(SB)
	RET

// shiftedClock is called as clock_gettime is in C: DI names the clock, and SI points to the result.
TEXT shiftedClock<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ  ·kernelClock(SB), AX
	TESTL DI, DI
	JEQ   realtime
	JMP   AX

realtime:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·shift(SB), DX
	MOVQ  (DX), DX
	ADDQ  DX, (SI)
	RET
