package ledger;

import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.web.client.RestClient;

@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    ApplicationRunner askHealth(Environment environment) {
        RestClient http = RestClient.create();
        return args -> Ledger.keepSending("health", entry -> {
            String answer = http.get().uri("http://127.0.0.1:" + environment.getProperty("local.server.port") + "/actuator/health/rabbit")
                .retrieve().body(String.class);
            Ledger.got(entry);
            return answer.contains("\"UP\"") && answer.contains("\"version\"");
        });
    }
}
