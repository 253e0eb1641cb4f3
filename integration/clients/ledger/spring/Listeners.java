package ledger;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.springframework.amqp.core.Declarable;
import org.springframework.amqp.core.Declarables;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.config.DirectRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.RabbitListenerEndpointRegistry;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import org.springframework.amqp.support.converter.SimpleMessageConverter;
import org.springframework.boot.ApplicationRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The template and the listener containers of Spring AMQP. */
@Configuration
class Listeners {
    private final Set<String> tried = ConcurrentHashMap.newKeySet();

    /** Spring Boot 4.2 would send JSON. */
    @Bean
    static SimpleMessageConverter plainText() {
        return new SimpleMessageConverter();
    }

    @Bean
    Declarables queues() {
        return new Declarables(Stream.of("simple", "direct", "exclusive", "retries", "transactions", "requests")
            .<Declarable>map(name -> QueueBuilder.durable(name).build()).toList());
    }

    @Bean
    static DirectRabbitListenerContainerFactory directContainers(CachingConnectionFactory connections) {
        var factory = new DirectRabbitListenerContainerFactory();
        factory.setConnectionFactory(connections);
        return factory;
    }

    @RabbitListener(queues = "simple", concurrency = "2")
    @RabbitListener(queues = "direct", containerFactory = "directContainers")
    @RabbitListener(id = "worker", queues = "exclusive", exclusive = true)
    @RabbitListener(id = "standby", queues = "exclusive", exclusive = true, autoStartup = "false")
    void receive(String entry) {
        Ledger.got(entry);
    }

    /** A container that is refused would hold up the application's start for a minute. */
    @Bean
    ApplicationRunner standBy(RabbitListenerEndpointRegistry containers) {
        return args -> new Thread(containers.getListenerContainer("standby")::start).start();
    }

    @RabbitListener(queues = "retries")
    void failAtFirst(String entry) {
        if (tried.add(entry)) {
            throw new IllegalStateException("the first attempt fails");
        }
        Ledger.got(entry);
    }

    @RabbitListener(queues = "requests")
    String echo(String entry) {
        return entry;
    }

    static boolean isSafe(CorrelationData sent) throws Exception {
        return sent.getFuture().get(30, TimeUnit.SECONDS).isAck() && sent.getReturned() == null;
    }

    @Bean
    ApplicationRunner publish(RabbitTemplate template) {
        template.setReturnsCallback(returned -> Ledger.got(new String(returned.getMessage().getBody())));
        return args -> {
            for (String queue : Set.of("simple", "direct", "exclusive", "retries")) {
                Ledger.keepSending(queue, entry -> {
                    var sent = new CorrelationData();
                    template.convertAndSend("", queue, entry, sent);
                    return isSafe(sent);
                });
            }
            Ledger.keepSending("returns", entry -> {
                var sent = new CorrelationData();
                template.convertAndSend("amq.direct", "nowhere", entry, sent);
                if (isSafe(sent)) {
                    Ledger.wrong(entry + " was confirmed without a return");
                }
                return sent.getFuture().get().isAck();
            });
            Ledger.keepSending("replies", entry -> {
                Object reply = template.convertSendAndReceive("requests", entry);
                if (reply != null) {
                    Ledger.got((String) reply);
                }
                return reply != null;
            });
        };
    }

    /** A channel has either confirms or transactions, so these need a connection factory of their own. */
    @Bean
    ApplicationRunner transact(CachingConnectionFactory confirming) {
        var connections = new CachingConnectionFactory(confirming.getRabbitConnectionFactory());
        connections.setAddresses(System.getenv("NODES"));
        var template = new RabbitTemplate(connections);
        template.setChannelTransacted(true);
        var container = new SimpleMessageListenerContainer(connections);
        container.setQueueNames("transactions");
        container.setChannelTransacted(true);
        container.setMissingQueuesFatal(false);
        container.setMessageListener(message -> {
            String entry = new String(message.getBody());
            if (entry.endsWith("0") && tried.add(entry)) {
                template.convertAndSend("simple", "rolled-back 0");
                throw new IllegalStateException("the first attempt fails");
            }
            template.convertAndSend("simple", entry);
        });
        return args -> {
            container.start();
            Ledger.keepSending("transactions", entry -> {
                template.convertAndSend("transactions", entry);
                return true;
            });
        };
    }
}
