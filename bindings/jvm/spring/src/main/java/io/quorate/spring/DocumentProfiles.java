package io.quorate.spring;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.cloud.CloudPlatform;
import org.springframework.boot.context.config.Profiles;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.StandardEnvironment;

/**
 * The application's profiles and cloud platform, as the profiles that a document's reader names.
 */
final class DocumentProfiles {
  /** Stands for no profile at all, because a reader that names none has {@code default}. */
  private static final String NO_PROFILE = "quorate-no-profile";

  private DocumentProfiles() {}

  /** Empty if the servers' default is right. */
  static List<String> of(Profiles profiles, Binder binder) {
    List<String> names = new ArrayList<>(profiles.getAccepted());
    if (names.isEmpty()) {
      names.add(NO_PROFILE);
    }
    CloudPlatform platform = platform(binder);
    if (platform != null && platform != CloudPlatform.NONE) {
      names.add("cloud:" + platform.name().toLowerCase(Locale.ROOT));
    }
    return names.equals(List.of("default")) ? List.of() : List.copyOf(names);
  }

  /**
   * As in Boot's {@code ConfigDataActivationContext}. An import cannot reach the application's
   * environment, but detection needs only the process's variables.
   */
  private static @Nullable CloudPlatform platform(Binder binder) {
    return Arrays.stream(CloudPlatform.values())
        .filter(platform -> platform.isEnforced(binder))
        .findFirst()
        .orElseGet(() -> CloudPlatform.getActive(new StandardEnvironment()));
  }
}
