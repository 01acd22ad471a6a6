// Send a pharmacy's ASAP file over HTTP and print the response. Requires Java 11 or newer, and no libraries.
// java examples/SendFile.java FILE
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.util.Base64;
import java.util.UUID;

class SendFile {
    public static void main(String[] arguments) throws Exception {
        var environment = System.getenv();
        var login = environment.get("RABBITMQ_USER") + ":" + environment.get("RABBITMQ_PASSWORD");
        var file = Path.of(arguments[0]);

        var request = HttpRequest.newBuilder(
                URI.create(environment.get("ENTRANCE_URL") + "/messages/dispensation.file_submitted"))
            .header("Authorization", "Basic " + Base64.getEncoder().encodeToString(login.getBytes()))
            .header("Content-Type", "text/x-asap")
            .header("Content-Disposition", "attachment; filename=\"" + file.getFileName() + "\"")
            // With a new key, a rejected file is validated again. Records that were already accepted are not stored twice.
            .header("Idempotency-Key", UUID.randomUUID().toString())
            .POST(HttpRequest.BodyPublishers.ofFile(file))
            .build();

        var response = HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString());
        System.out.println(response.statusCode() + " " + response.body());
    }
}
