package io.quorate;

import io.quorate.internal.RawServer;
import java.util.List;
import java.util.Optional;

/**
 * One server's response to a status request, or the reason why there is none.
 *
 * @param address the endpoint, as it was given to the client
 * @param backup whether it is one of the backup endpoints
 * @param active whether the client uses its cluster for keys, leases and locks
 * @param info the response; empty if the request failed
 * @param error why the request failed
 */
public record ServerStatus(
    String address,
    boolean backup,
    boolean active,
    Optional<Info> info,
    Optional<QuorateException> error) {

  /**
   * What a server reports about itself. The ids are unsigned.
   *
   * @param version the server's version
   * @param memberId its id in the cluster
   * @param clusterId the cluster's id
   * @param leader the id of the leader that it knows; 0 for none
   * @param term the Raft term
   * @param revision the store's revision
   * @param dbSize the store's size in bytes
   * @param errors its problems, such as alarms
   */
  public record Info(
      String version,
      long memberId,
      long clusterId,
      long leader,
      long term,
      long revision,
      long dbSize,
      List<String> errors) {}

  static ServerStatus from(RawServer raw) {
    Optional<QuorateException> error =
        Optional.ofNullable(raw.getFailure()).map(QuorateException::from);
    Optional<Info> info = error.isPresent() ? Optional.empty() : Optional.of(infoOf(raw));
    return new ServerStatus(raw.getAddress(), raw.getBackup(), raw.getActive(), info, error);
  }

  private static Info infoOf(RawServer raw) {
    return new Info(
        raw.getVersion(),
        raw.getMemberId(),
        raw.getClusterId(),
        raw.getLeader(),
        raw.getTerm(),
        raw.getRevision(),
        raw.getDbSize(),
        List.copyOf(raw.getErrors()));
  }
}
