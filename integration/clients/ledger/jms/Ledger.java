import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Qpid JMS with its failover transport: a queue, and a durable subscriber that is often away. */
public class Ledger {
    public static void main(String[] args) throws Exception {
        String uri = "failover:(amqp://" + System.getenv("NODES").replace(",", ",amqp://") + ")?failover.nested.amqp.vhost=vhost:jms";
        Connection connection = new JmsConnectionFactory("guest", "guest", uri).createConnection();
        connection.setClientID("ledger");
        connection.start();

        Session listening = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Destination queue = listening.createQueue("/queues/entries");
        listening.createConsumer(queue).setMessageListener(Ledger::receive);

        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Topic topic = session.createTopic("/topic/entries");
        MessageProducer producer = session.createProducer(null);
        session.createDurableSubscriber(topic, "audit").close();
        producer.send(topic, session.createTextMessage("unsubscribed 0"));
        session.unsubscribe("audit");
        session.createDurableSubscriber(topic, "audit").close();

        for (int number = 0; ; number++) {
            Thread.sleep(50);
            try {
                for (var flow : Map.of("queue", queue, "durable-subscriber", topic).entrySet()) {
                    String entry = flow.getKey() + " " + number;
                    producer.send(flow.getValue(), session.createTextMessage(entry));
                    System.out.println("safe " + entry);
                }
                if (number % 5 == 0) {
                    catchUp(session, topic);
                }
            } catch (JMSException e) {
                System.err.println(e);
            }
        }
    }

    private static void catchUp(Session session, Topic topic) throws JMSException {
        try (MessageConsumer subscriber = session.createDurableSubscriber(topic, "audit")) {
            for (Message message = subscriber.receive(100); message != null; message = subscriber.receive(100)) {
                receive(message);
            }
        }
    }

    private static void receive(Message message) {
        try {
            System.out.println("got " + message.getBody(String.class));
            message.acknowledge();
        } catch (JMSException e) {
            System.err.println(e);
        }
    }
}
