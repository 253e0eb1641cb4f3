import com.rabbitmq.client.*;
import java.util.*;
import java.util.concurrent.*;

/** Quorum queues and streams. */
final class Types {
    static void register() {
        Frame.scenario("quorum.returns", t -> {
            String q = "java.quorum.returns";
            Channel ch = filled(t, q, Frame.table("x-queue-type", "quorum", "x-delivery-limit", 5), 2);
            ch.basicQos(1);
            BlockingQueue<Delivery> in = consume(ch, q, Frame.table());
            ch.basicNack(tell(t, in), false, true);
            ch.basicAck(tell(t, in), false);
            ch.basicAck(tell(t, in), false);
            ch.queueDelete(q);
        });
        Frame.scenario("stream.offsets", t -> {
            String q = "java.stream.offsets";
            Channel ch = filled(t, q, Frame.table("x-queue-type", "stream", "x-max-age", "1h"), 3);
            for (Object start : new Object[] {"first", "last", 1, 2L, new Date(0), "1D"}) {
                Channel reader = t.open();
                reader.basicQos(1);
                t.say("from", start);
                tell(t, consume(reader, q, Frame.table("x-stream-offset", start)));
            }
            ch.queueDelete(q);
        });
        Frame.scenario("stream.deleted", t -> {
            String q = "java.stream.deleted";
            Channel ch = filled(t, q, Frame.table("x-queue-type", "stream"), 1);
            ch.basicQos(1);
            CountDownLatch cancelled = new CountDownLatch(1);
            ch.basicConsume(q, false, (tag, d) -> { }, tag -> cancelled.countDown());
            t.open().queueDelete(q);
            t.say("cancelled", cancelled.await(10, TimeUnit.SECONDS));
        });
    }

    private static Channel filled(Frame.Scenario t, String queue, Map<String, Object> arguments, int messages) throws Exception {
        Channel ch = t.open();
        ch.confirmSelect();
        ch.queueDeclare(queue, true, false, false, arguments);
        for (int i = 0; i < messages; i++) {
            ch.basicPublish("", queue, MessageProperties.MINIMAL_PERSISTENT_BASIC, Frame.bytes("m" + i));
            ch.waitForConfirmsOrDie();
        }
        return ch;
    }

    private static BlockingQueue<Delivery> consume(Channel ch, String queue, Map<String, Object> arguments) throws Exception {
        BlockingQueue<Delivery> in = new LinkedBlockingQueue<>();
        ch.basicConsume(queue, false, arguments, (tag, d) -> in.add(d), tag -> { });
        return in;
    }

    private static long tell(Frame.Scenario t, BlockingQueue<Delivery> in) throws Exception {
        Delivery d = in.take();
        t.say("got", Frame.show(d.getEnvelope(), d.getProperties(), d.getBody()));
        return d.getEnvelope().getDeliveryTag();
    }
}
