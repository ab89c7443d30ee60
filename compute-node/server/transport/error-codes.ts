/**
 * Every error code that a response can have, with its HTTP status, for both the client protocol and the admin
 * API. As a rule, a 4xx request fails again if it is repeated unchanged, and a 5xx request may succeed later.
 * docs/reference/errors.md is generated from this table.
 */
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { EngineSqlCode } from '../../engine/worker/sqlite/sql-errors.ts';
import type { SessionErrorCode } from '../../session/errors.ts';

interface ErrorEntry {
  readonly status: number;
  readonly meaning: string;
  /** What the user can do about the error. */
  readonly advice: string;
}

export const ERRORS: Readonly<Record<ErrorCode | SessionErrorCode | EngineSqlCode, ErrorEntry>> = {
  BAD_REQUEST: {
    status: 400,
    meaning: 'The request is malformed or contains an invalid value.',
    advice: 'Correct the part that the message names.',
  },
  BAD_NAME: {
    status: 400,
    meaning: 'The volume name is invalid.',
    advice:
      'Use 1 to 63 lower-case letters, digits and hyphens, and none of the reserved names, such as `health`, `metrics` or `v1`.',
  },
  ARGS_INVALID: {
    status: 400,
    meaning: 'The arguments do not match the parameters of the statement.',
    advice: 'Pass one argument for each parameter.',
  },
  SQL_NO_STATEMENT: {
    status: 400,
    meaning: 'The SQL text contains no statement.',
    advice: 'Do not send empty SQL.',
  },
  SQL_MANY_STATEMENTS: {
    status: 400,
    meaning: 'The SQL text contains more than one statement.',
    advice: 'Send the statements as a batch, or as a script (`executeMultiple`).',
  },
  SQL_NOT_STORED: {
    status: 400,
    meaning: 'No SQL text is stored under that `sql_id`.',
    advice: 'Store the SQL text on the same connection or stream first.',
  },
  SQL_STORE_TOO_MANY: {
    status: 400,
    meaning: 'The connection has reached its limit of stored SQL texts.',
    advice: 'Close some stored texts, or send the SQL with the statement.',
  },
  SQL_STORE_TOO_LARGE: {
    status: 400,
    meaning: 'The stored SQL texts of the connection exceed their total size limit.',
    advice: 'Close some stored texts, or send the SQL with the statement.',
  },
  NOT_UTF8: {
    status: 400,
    meaning: 'A result contains text that is not valid UTF-8, for example from an imported file.',
    advice: 'Read its bytes with `CAST(… AS BLOB)`, and write them back as UTF-8.',
  },
  UNSUPPORTED: {
    status: 400,
    meaning: 'The operation is not supported. A retry will not help.',
    advice: 'Use the alternative that the message names.',
  },
  UNAUTHORIZED: {
    status: 401,
    meaning: 'The token is missing, invalid or expired.',
    advice: 'Send a valid [token](../operation/access.md). Clients take it as `authToken`.',
  },
  FORBIDDEN: {
    status: 403,
    meaning:
      'The token lacks the required role, the origin or host name of the request is not allowed, or the server accepts only [TLS](../operation/tls.md).',
    advice:
      'See [tokens and roles](../operation/access.md), and the [rules for web pages](http.md#allowed-origins-and-hosts).',
  },
  VOLUME_NOT_FOUND: {
    status: 404,
    meaning: 'The volume does not exist.',
    advice: 'List volumes with `tidemark volumes`, or create one with `tidemark volumes create`.',
  },
  SNAPSHOT_NOT_FOUND: {
    status: 404,
    meaning: 'The volume has no such snapshot.',
    advice: 'List snapshots with `tidemark snapshot list`.',
  },
  NO_BACKUP: {
    status: 404,
    meaning: 'Backups are off, or the backup does not contain that volume or point in time.',
    advice: '`tidemark backup list` shows what can be restored.',
  },
  NODE_NOT_FOUND: {
    status: 404,
    meaning: 'The cluster has no storage node with that id.',
    advice: 'List storage nodes with `tidemark node list`.',
  },
  STATEMENT_NOT_FOUND: {
    status: 404,
    meaning: 'No reachable compute node is running a statement with that id.',
    advice: 'List running statements with `tidemark status`.',
  },
  CUT: {
    status: 404,
    meaning: 'The LSN is not part of any state that the volume ever had.',
    advice: 'Use an LSN from a response, or a timestamp.',
  },
  REQUEST_TIMEOUT: {
    status: 408,
    meaning: 'The server did not receive the complete request in time.',
    advice: 'Retry the request.',
  },
  VOLUME_EXISTS: {
    status: 409,
    meaning: 'A volume with that name already exists.',
    advice: 'Choose another name.',
  },
  VOLUME_BLOCKED: {
    status: 403,
    meaning:
      "An operator has [blocked](../operation/suspension.md) the volume, or its writes. The message has the operator's reason.",
    advice:
      'Do not retry until the operator has run `tidemark unblock`. End an open transaction with ROLLBACK.',
  },
  VOLUME_PROTECTED: {
    status: 409,
    meaning: 'The volume is protected against dropping.',
    advice: 'Run `tidemark unprotect` first.',
  },
  VOLUME_HELD: {
    status: 409,
    meaning: 'Another running compute node is the primary of the volume.',
    advice: 'Retry, or send the request to the primary. The message has its address.',
  },
  WRONG_MODE: {
    status: 409,
    meaning: 'The volume takes part in replication, and its current mode forbids the operation.',
    advice: 'The message names the role of the volume, and the command that ends it.',
  },
  DEPLOYMENT_NOT_FOUND: {
    status: 404,
    meaning: 'The volume has no blue/green deployment.',
    advice: 'Use the name that clients use, or begin a deployment with `tidemark deploy create`.',
  },
  DEPLOYMENT_NOT_READY: {
    status: 409,
    meaning: 'The state of the deployment does not allow this step. Nothing was changed.',
    advice: 'The message says what is missing, for example a passed verification.',
  },
  DEPLOYMENT_HALTED: {
    status: 409,
    meaning: 'A change cannot be applied to the standby of a deployment. The live volume is not affected.',
    advice: 'Repair the row that the message names; the deployment then continues.',
  },
  GLOBAL_NOT_FOUND: {
    status: 404,
    meaning: 'The volume is not replicated to another region.',
    advice: 'Add a region with `tidemark global add`.',
  },
  GLOBAL_NOT_READY: {
    status: 409,
    meaning: 'The state of the regions does not allow this step.',
    advice: 'The message has the reason, and `tidemark global status` shows the state.',
  },
  NOT_EMPTY: {
    status: 409,
    meaning: 'The operation requires an empty volume, but this one has data.',
    advice: 'Use another volume, or drop this one first.',
  },
  SNAPSHOT_EXISTS: {
    status: 409,
    meaning: 'The volume already has a snapshot with that name.',
    advice: 'Choose another name, or drop the existing snapshot.',
  },
  BACKTRACKED: {
    status: 409,
    meaning: 'The volume was backtracked during this session.',
    advice: 'Continue. The next statement sees the current state of the volume.',
  },
  MERGE_CONFLICT: {
    status: 409,
    meaning:
      'The changes of the two sides do not fit together, one side lacks a migration, a schema change has several readings, or the base is unclear. Nothing was applied.',
    advice:
      'Do what the message says, such as running `tidemark migrate`, or merging again with `--rename`, `--drop`, `--as-is` or `--base`.',
  },
  PREVIEW_OUTDATED: {
    status: 409,
    meaning:
      'A merge, an undo or a row restore would no longer do what its dry run showed, or a name has passed to another volume. Nothing was applied.',
    advice: 'Repeat the dry run, and check what it shows now.',
  },
  MIGRATION_REFUSED: {
    status: 409,
    meaning:
      'It is unclear which migrations the volume lacks, or one of them cannot run safely. That migration changed nothing.',
    advice: 'Pass the option that the message names, or correct the file.',
  },
  CHANGE_UNDER_WAY: {
    status: 409,
    meaning:
      'A membership change of the protection group is already in progress, or a node was put to use during its removal.',
    advice: 'Wait for the change to finish, or revert it.',
  },
  NOT_UPGRADED: {
    status: 409,
    meaning: 'The level cannot be raised, because a process runs an older release or does not respond.',
    advice: 'Upgrade all processes first. The message names the remaining ones. Then run `tidemark upgrade`.',
  },
  NO_PLACE: {
    status: 409,
    meaning: 'No storage node in the zone can accept the segment.',
    advice: 'Add a storage node with `tidemark node add`.',
  },
  BACKUP_BEHIND: {
    status: 409,
    meaning:
      'A drop, a reset or the restore of a recent time was refused, because the backup may lack commits.',
    advice:
      'Retry when the backup is up to date. Otherwise drop with `--skip-backup`, or restore without a time.',
  },
  IN_USE: {
    status: 409,
    meaning: 'Another process is using the port or data directory, or the volume to drop has connections.',
    advice:
      'Use another port or directory, or stop that process. For a volume, close the connections or drop it with `--force`.',
  },
  VOLUME_DROPPED: {
    status: 410,
    meaning: 'The volume was dropped.',
    advice: 'Restore it from a backup with `tidemark restore`. There is no other way to recover it.',
  },
  STATEMENT_OVER: {
    status: 410,
    meaning: 'The statement finished before it could be cancelled.',
    advice: 'No action is needed.',
  },
  GONE: {
    status: 410,
    meaning: 'The point in time is older than the history window of the volume.',
    advice: 'To keep history longer, create snapshots or extend the window with `tidemark window`.',
  },
  TOO_LARGE: {
    status: 413,
    meaning: 'A request, row, transaction or file exceeds a limit.',
    advice: 'Send the data in smaller parts. The message names the limit.',
  },
  IN_FUTURE: {
    status: 400,
    meaning: 'The point in time is in the future.',
    advice: 'Compare the clocks of the client and the compute nodes.',
  },
  CLOCK_SKEW: {
    status: 409,
    meaning:
      'Commits near that time have timestamps from an incorrect clock, so the time may resolve to the wrong state.',
    advice: 'Use an LSN or a snapshot, and see docs/operation/clocks.md.',
  },
  BEFORE_CREATION: {
    status: 400,
    meaning: 'The volume was created after that point in time.',
    advice: 'For the earlier history of a clone, read its parent.',
  },
  CYCLE: {
    status: 400,
    meaning: 'A volume cannot be a clone of itself.',
    advice: 'Choose another name.',
  },
  NOT_A_DATABASE: {
    status: 400,
    meaning: 'The file is not a SQLite database.',
    advice: 'Load SQL text with `tidemark sql`, and CSV with `.import`.',
  },
  BATON_INVALID: {
    status: 400,
    meaning: 'The baton does not identify a stream, or another client opened that stream.',
    advice: 'Send a request without a baton to open a new stream, and retry the transaction.',
  },
  BATON_REUSED: {
    status: 400,
    meaning: 'The baton has already been used.',
    advice: 'Wait for each response, which contains the baton for the next request.',
  },
  STREAM_EXPIRED: {
    status: 400,
    meaning:
      'The stream was idle for too long, or its compute node is gone. Its transaction was rolled back.',
    advice: 'Open a new stream, and retry the transaction.',
  },
  STREAM_CLOSED: {
    status: 400,
    meaning: 'The stream or cursor was closed, or failed to open.',
    advice: 'Open a new stream or cursor.',
  },
  TRANSACTION_TIMEOUT: {
    status: 400,
    meaning:
      'The transaction was idle while other writers waited, or it stayed open for too long. It was rolled back.',
    advice: 'Send `ROLLBACK`, then retry the transaction.',
  },
  TRANSACTION_LOST: {
    status: 400,
    meaning: 'The transaction was rolled back because a statement failed, or its stream or SQL engine ended.',
    advice: 'Send `ROLLBACK`, then retry the transaction.',
  },
  KILLED: {
    status: 400,
    meaning: 'An operator cancelled the statement with `tidemark kill`.',
    advice: 'Check with the operator before you retry. If a transaction is open, send `ROLLBACK`.',
  },
  RESPONSE_TOO_LARGE: {
    status: 400,
    meaning: 'The result exceeds the size limit of a response.',
    advice: 'Read the result through a cursor, or in parts with `LIMIT`.',
  },
  CORRUPT: {
    status: 500,
    meaning: 'A checksum or a format check failed.',
    advice:
      'Run `tidemark scrub`. For an imported file, which gets status 422, run `PRAGMA integrity_check`.',
  },
  WRONG_CLUSTER: {
    status: 500,
    meaning: 'A node or its data directory belongs to another cluster.',
    advice: 'Check that the node list matches the data directories.',
  },
  WRONG_FORMAT: {
    status: 500,
    meaning: 'The data is in a format that this version does not support.',
    advice: 'Run a newer version.',
  },
  WRONG_KEY: {
    status: 500,
    meaning: 'The data is encrypted, and its master key was not provided.',
    advice: 'Provide the key that the message names. See [encryption](../operation/encryption.md).',
  },
  IO_ERROR: {
    status: 500,
    meaning: 'A disk or file operation failed.',
    advice: 'Look for the operating system error in the log.',
  },
  INTERNAL: {
    status: 500,
    meaning: 'Tidemark hit an internal error, which is a bug.',
    advice: 'Please report it, and include the log of the compute node.',
  },
  MODEL_FAILED: {
    status: 502,
    meaning:
      'The endpoint of a [model](../guides/models.md) failed, was too slow, or returned an unusable response. The statement changed nothing.',
    advice: 'Retry, or check the endpoint and the declaration of the model.',
  },
  NO_QUORUM: {
    status: 503,
    meaning: 'Too few storage nodes respond. Nothing was written.',
    advice:
      'Check `tidemark status`. The volume resumes automatically when the nodes return. If they cannot, restore a backup or run `tidemark salvage`.',
  },
  OUTCOME_UNKNOWN: {
    status: 503,
    meaning:
      'A commit was sent but not confirmed in time. It may have been applied, or may still be applied later.',
    advice:
      'A read cannot rule it out. Retry only if [a repetition is harmless](../guides/clients.md#transactions-and-retries).',
  },
  DEPOSED: {
    status: 503,
    meaning:
      'The compute node stopped serving the volume during the request. Another node became the primary, or the volume was closed: because it was idle, to make room, or for a deployment or a change of region.',
    advice: 'Retry the request on any compute node. If a transaction was open, retry it from the start.',
  },
  DATA_AT_RISK: {
    status: 503,
    meaning: 'Storage nodes are missing acknowledged data. The volume stays closed to avoid losing it.',
    advice:
      'Bring the missing storage nodes back with their disks. If you cannot, restore a backup or run `tidemark salvage`.',
  },
  OVERLOADED: {
    status: 503,
    meaning:
      'The process has reached a limit on streams, volumes or memory, or a volume gets more writes than it can run.',
    advice:
      'Retry after the time in `Retry-After`. Send less at a time, and close connections that you do not need.',
  },
  UNAVAILABLE: {
    status: 503,
    meaning:
      'The process is starting, stopping or unreachable, or the value of `last_insert_rowid()` or `changes()` was lost in a failover.',
    advice: 'Retry shortly. For a lost value, use the one in the result of the write.',
  },
  INTERRUPTED: {
    status: 503,
    meaning: 'The operation was stopped before it finished.',
    advice: 'Retry it if you still need it.',
  },
  STALE_EPOCH: {
    status: 503,
    meaning: 'A storage node has accepted the epoch of a newer writer.',
    advice: 'Retry. The compute node will find the new primary.',
  },
  STALE_CONFIG: {
    status: 503,
    meaning: 'The membership of a protection group changed during the request.',
    advice: 'Retry.',
  },
  BEHIND: {
    status: 503,
    meaning: 'A storage node has not yet received all the records that the read needs.',
    advice: 'Retry.',
  },
  NO_SEGMENT: {
    status: 503,
    meaning: 'The storage node that received the request has no copy of that data.',
    advice: 'Retry.',
  },
  QUARANTINED: {
    status: 503,
    meaning: 'A storage node lost acknowledged data and is waiting to recover it from its peers.',
    advice: 'Start the other storage nodes.',
  },
  TIMEOUT: {
    status: 504,
    meaning: 'An operation exceeded its time limit.',
    advice: 'Retry. Read large results in parts.',
  },
  SQLITE_FULL: {
    status: 400,
    meaning:
      "A write exceeds the volume's maximum size, the limit of one transaction, or the quota of scratch files.",
    advice: 'Delete rows, write less at a time, or raise the limit that the message names.',
  },
  TOO_MANY_VOLUMES: {
    status: 507,
    meaning: 'The storage nodes have no memory for another volume. Existing volumes keep working.',
    advice:
      'Drop volumes, or give the storage nodes more memory. To free the room of dropped volumes, keep one compute node running for 75 minutes.',
  },
  DISK_FULL: {
    status: 507,
    meaning: 'A disk has too little free space.',
    advice:
      'Free some space. Writes resume automatically. If only a large commit does not fit, use smaller transactions.',
  },
};

/** The SQLite codes that are not the statement's fault. All others get status 400. */
const SQLITE_STATUS: ReadonlyMap<string, number> = new Map([
  ['SQLITE_BUSY', 503],
  ['SQLITE_LOCKED', 503],
  ['SQLITE_INTERNAL', 500],
  ['SQLITE_IOERR', 500],
  ['SQLITE_CORRUPT', 500],
  ['SQLITE_NOTADB', 500],
]);

export function statusOf(code: string): number {
  if (Object.hasOwn(ERRORS, code)) return ERRORS[code as keyof typeof ERRORS].status;
  return SQLITE_STATUS.get(code) ?? 400;
}
