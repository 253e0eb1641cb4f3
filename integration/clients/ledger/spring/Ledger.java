package ledger;

/** Prints the lines that integration/clients/README.md describes. */
final class Ledger {
    interface Sender {
        /** Returns whether the broker has taken responsibility for the entry. */
        boolean send(String entry) throws Exception;
    }

    static void keepSending(String flow, Sender sender) {
        new Thread(() -> {
            for (int number = 0; ; number++) {
                String entry = flow + " " + number;
                try {
                    Thread.sleep(100);
                    if (sender.send(entry)) {
                        System.out.println("safe " + entry);
                    }
                } catch (Exception e) {
                    System.err.println(entry + ": " + e);
                }
            }
        }).start();
    }

    static void got(String entry) {
        System.out.println("got " + entry);
    }

    static void wrong(String what) {
        System.out.println("wrong " + what);
    }
}
