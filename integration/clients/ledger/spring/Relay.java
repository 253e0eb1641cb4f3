package ledger;

import java.net.InetSocketAddress;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.messaging.converter.StringMessageConverter;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.messaging.simp.stomp.StompHeaders;
import org.springframework.messaging.simp.stomp.StompReactorNettyCodec;
import org.springframework.messaging.simp.stomp.StompSession;
import org.springframework.messaging.simp.stomp.StompSessionHandlerAdapter;
import org.springframework.messaging.tcp.reactor.ReactorNettyTcpClient;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.web.socket.client.standard.StandardWebSocketClient;
import org.springframework.web.socket.config.annotation.EnableWebSocketMessageBroker;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurer;
import org.springframework.web.socket.messaging.WebSocketStompClient;

/** Spring's STOMP relay, and a client of its WebSocket that stands for a browser. */
@Configuration
@EnableWebSocketMessageBroker
class Relay implements WebSocketMessageBrokerConfigurer {
    private final AtomicInteger attempts = new AtomicInteger();
    private StompSession browser;

    @Value("${spring.rabbitmq.virtual-host}")
    private String virtualHost;

    private InetSocketAddress nextNode() {
        String[] nodes = System.getenv("STOMP_NODES").split(",");
        String[] node = nodes[attempts.getAndIncrement() % nodes.length].split(":");
        return new InetSocketAddress(node[0], Integer.parseInt(node[1]));
    }

    @Override
    public void configureMessageBroker(MessageBrokerRegistry registry) {
        registry.enableStompBrokerRelay("/queue").setVirtualHost(virtualHost)
            .setTcpClient(new ReactorNettyTcpClient<>(client -> client.remoteAddress(this::nextNode), new StompReactorNettyCodec()));
    }

    @Override
    public void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/stomp");
    }

    @Bean
    ApplicationRunner browse(Environment environment) {
        var client = new WebSocketStompClient(new StandardWebSocketClient());
        client.setMessageConverter(new StringMessageConverter());
        client.setTaskScheduler(new SimpleAsyncTaskScheduler());
        return args -> Ledger.keepSending("stomp", entry -> {
            if (browser == null || !browser.isConnected()) {
                String url = "ws://127.0.0.1:" + environment.getProperty("local.server.port") + "/stomp";
                browser = client.connectAsync(url, new StompSessionHandlerAdapter() { }).get(5, TimeUnit.SECONDS);
                subscribe(browser);
            }
            var headers = new StompHeaders();
            headers.setDestination("/queue/stomp");
            headers.setReceipt(entry);
            headers.set("persistent", "true");
            var receipt = new CountDownLatch(1);
            synchronized (browser) {
                browser.send(headers, entry).addReceiptTask(receipt::countDown);
            }
            return receipt.await(5, TimeUnit.SECONDS);
        });
    }

    private static void subscribe(StompSession session) {
        var headers = new StompHeaders();
        headers.setDestination("/queue/stomp");
        headers.setAck("client-individual");
        session.subscribe(headers, new StompSessionHandlerAdapter() {
            @Override
            public void handleFrame(StompHeaders message, Object entry) {
                Ledger.got((String) entry);
                synchronized (session) {
                    session.acknowledge(message.getAck(), true);
                }
            }
        });
    }
}
