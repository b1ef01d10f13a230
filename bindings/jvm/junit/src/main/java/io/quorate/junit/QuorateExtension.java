package io.quorate.junit;

import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Gives tests the {@linkplain QuorateServer#shared shared server}, as a parameter of the type
 * {@link QuorateServer}. It also sets the system property {@code quorate.endpoints}, so a
 * {@code @SpringBootTest} connects to that server.
 *
 * <pre>
 * &#64;ExtendWith(QuorateExtension.class)
 * class ShopTest {
 *   &#64;Test
 *   void registers(QuorateServer server) {}
 * }
 * </pre>
 */
public final class QuorateExtension implements ParameterResolver {
  /** Starts the server here, since Spring may load its context before JUnit's first callback. */
  public QuorateExtension() {
    System.setProperty("quorate.endpoints", QuorateServer.shared().endpoint());
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == QuorateServer.class;
  }

  @Override
  public QuorateServer resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return QuorateServer.shared();
  }
}
