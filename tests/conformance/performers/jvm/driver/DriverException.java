package driver;

/** An error response that does not come from the SDK, such as {@code host:range}. */
final class DriverException extends RuntimeException {
  final String code;

  DriverException(String code, String message) {
    super(message);
    this.code = code;
  }
}
