package ledger;

import java.util.Set;
import java.util.function.Consumer;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.support.AmqpHeaders;
import org.springframework.boot.ApplicationRunner;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;

/** Spring Cloud Stream with two partitions and a dead letter queue; ledger.properties has the bindings. */
@Configuration
class CloudStream {
    private static int partitionOf(String entry) {
        return entry.hashCode() & 1;
    }

    @Bean
    Consumer<Message<String>> orders() {
        return message -> {
            String entry = message.getPayload();
            Object queue = message.getHeaders().get(AmqpHeaders.CONSUMER_QUEUE);
            if (!queue.equals("orders.workers-" + partitionOf(entry))) {
                Ledger.wrong(entry + " came from " + queue);
            }
            if (entry.startsWith("dead-letters")) {
                throw new IllegalStateException("this order always fails");
            }
            Ledger.got(entry);
        };
    }

    @RabbitListener(queues = "orders.workers.dlq")
    void deadLetter(org.springframework.amqp.core.Message message) {
        Ledger.got(new String(message.getBody()));
    }

    @Bean
    ApplicationRunner order(StreamBridge bridge) {
        return args -> Set.of("partitions", "dead-letters").forEach(flow -> Ledger.keepSending(flow, entry -> {
            var sent = new CorrelationData();
            bridge.send("out", MessageBuilder.withPayload(entry).setHeader("key", partitionOf(entry))
                .setHeader(AmqpHeaders.PUBLISH_CONFIRM_CORRELATION, sent).build());
            return Listeners.isSafe(sent);
        }));
    }
}
