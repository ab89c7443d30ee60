/**
 * Every error code that a response can have, with its HTTP status, for both the client protocol and the admin
 * API. As a rule, a 4xx request fails again if it is repeated unchanged, and a 5xx request may succeed later.
 * docs/errors.md is generated from this table.
 */
import type { ErrorCode } from '../../src/base/errors.ts';
import type { EngineSqlCode } from '../engine/worker/sql-errors.ts';
import type { SessionErrorCode } from '../session/errors.ts';

export interface ErrorEntry {
  readonly status: number;
  readonly meaning: string;
  /** What the user can do about the error. */
  readonly advice: string;
}

export const ERRORS: Readonly<Record<ErrorCode | SessionErrorCode | EngineSqlCode, ErrorEntry>> = {
  BAD_REQUEST: {
    status: 400,
    meaning: 'The request is malformed, or a value in it is impossible.',
    advice: 'The message names the place.',
  },
  BAD_NAME: {
    status: 400,
    meaning: 'No volume can have that name.',
    advice: 'Use 1 to 63 lower-case letters, digits and hyphens.',
  },
  ARGS_INVALID: {
    status: 400,
    meaning: 'Arguments and parameters of the statement do not fit each other.',
    advice: 'Give each parameter one argument.',
  },
  SQL_NO_STATEMENT: {
    status: 400,
    meaning: 'The SQL text holds no statement.',
    advice: 'Leave it out.',
  },
  SQL_MANY_STATEMENTS: {
    status: 400,
    meaning: 'The SQL text holds more than one statement.',
    advice: 'Send them as a batch, or as a script (`executeMultiple`).',
  },
  SQL_NOT_STORED: {
    status: 400,
    meaning: 'No SQL text is stored under that `sql_id`.',
    advice: 'Store it on the same connection or stream first.',
  },
  SQL_STORE_TOO_MANY: {
    status: 400,
    meaning: 'The connection has stored as many SQL texts as it may.',
    advice: 'Close some, or send the SQL with the statement.',
  },
  SQL_STORE_TOO_LARGE: {
    status: 400,
    meaning: 'The SQL texts that the connection has stored are too long together.',
    advice: 'Close some, or send the SQL with the statement.',
  },
  NOT_UTF8: {
    status: 400,
    meaning: 'A result has text that is not UTF-8, as files from elsewhere may have.',
    advice: 'Read its bytes with `CAST(… AS BLOB)`, and write them back as UTF-8.',
  },
  UNSUPPORTED: {
    status: 400,
    meaning: 'This is not possible here, now or later.',
    advice: 'The message names the way there is.',
  },
  UNAUTHORIZED: {
    status: 401,
    meaning: 'The token is missing, wrong or expired.',
    advice: 'Send [a token](access.md) that is good: `authToken` in clients.',
  },
  FORBIDDEN: {
    status: 403,
    meaning:
      'The token gives no role for this; or a web page of that origin may not do it, or the server does not go by that name, or takes only [TLS](tls.md).',
    advice: 'See [who may do what](access.md), and for web pages [who may come](http.md#who-may-come).',
  },
  VOLUME_NOT_FOUND: {
    status: 404,
    meaning: 'There is no such volume.',
    advice: '`tidemark volumes` lists them, `tidemark volumes create` makes one.',
  },
  SNAPSHOT_NOT_FOUND: {
    status: 404,
    meaning: 'The volume has no such snapshot.',
    advice: '`tidemark snapshot` lists them.',
  },
  NO_BACKUP: {
    status: 404,
    meaning: 'No backup is made, or it does not have that volume or moment.',
    advice: '`tidemark backup list` shows what can be restored.',
  },
  NODE_NOT_FOUND: {
    status: 404,
    meaning: 'No storage node of that id belongs to the cluster.',
    advice: '`tidemark node list` has them.',
  },
  STATEMENT_NOT_FOUND: {
    status: 404,
    meaning: 'No statement of that id runs on a compute node that answers.',
    advice: '`tidemark status` lists those that run.',
  },
  CUT: {
    status: 404,
    meaning: 'That LSN belongs to no state the volume ever had.',
    advice: 'Take an LSN that an answer has named, or a time.',
  },
  REQUEST_TIMEOUT: {
    status: 408,
    meaning: 'The request did not arrive whole in time.',
    advice: 'Send it again.',
  },
  VOLUME_EXISTS: {
    status: 409,
    meaning: 'There is a volume of that name already.',
    advice: 'Take another name.',
  },
  VOLUME_HELD: {
    status: 409,
    meaning: 'Another compute node that is alive writes to the volume.',
    advice: 'Try again; or ask that one: the message has its address.',
  },
  NOT_EMPTY: {
    status: 409,
    meaning: 'The volume has data, where an empty one is needed.',
    advice: 'Take another volume, or drop this one first.',
  },
  SNAPSHOT_EXISTS: {
    status: 409,
    meaning: 'The volume has a snapshot of that name already.',
    advice: 'Take another name, or drop the old one.',
  },
  BACKTRACKED: {
    status: 409,
    meaning: 'The volume went back to an older moment under this session.',
    advice: 'Go on: the next statement sees it as it is now.',
  },
  MERGE_CONFLICT: {
    status: 409,
    meaning: 'Both sides have changed the same rows; nothing was applied.',
    advice: 'Let one side win: `--policy ours` or `--policy theirs`.',
  },
  CHANGE_UNDER_WAY: {
    status: 409,
    meaning: 'The members of that protection group are changing already.',
    advice: 'Wait for the end of that, or take it back.',
  },
  NOT_UPGRADED: {
    status: 409,
    meaning: 'A process of the cluster runs an older release.',
    advice: 'Upgrade all of them first; the message names those that are left.',
  },
  NO_PLACE: {
    status: 409,
    meaning: 'No storage node of the zone may take the segment.',
    advice: 'Add one: `tidemark node add`.',
  },
  IN_USE: {
    status: 409,
    meaning: 'Another process has the port or the data directory, or the volume to drop has connections.',
    advice: 'Use another one, or stop that process. Close the connections, or drop with `--force`.',
  },
  VOLUME_DROPPED: {
    status: 410,
    meaning: 'The volume was dropped.',
    advice: 'Only a backup can bring it back: `tidemark restore`.',
  },
  STATEMENT_OVER: {
    status: 410,
    meaning: 'The statement has ended by itself before it could be ended.',
    advice: 'Nothing is left to do.',
  },
  GONE: {
    status: 410,
    meaning: 'That moment is older than the history that the volume keeps.',
    advice: 'Keep moments as snapshots, or widen the window: `tidemark window`.',
  },
  TOO_LARGE: {
    status: 413,
    meaning: 'A request, row, transaction or file is past a limit.',
    advice: 'The message names the limit; send it in parts.',
  },
  IN_FUTURE: {
    status: 400,
    meaning: 'That moment has not been yet.',
    advice: 'Compare the clocks.',
  },
  CLOCK_SKEW: {
    status: 409,
    meaning: 'A wrong clock stamped commits near that time, so the time may name the wrong state.',
    advice: 'Name an LSN or a snapshot, and check the clocks of the compute nodes.',
  },
  BEFORE_CREATION: {
    status: 400,
    meaning: 'The volume was made after that moment.',
    advice: 'A clone’s earlier history is that of its source.',
  },
  CYCLE: {
    status: 400,
    meaning: 'A volume cannot be a clone of itself.',
    advice: 'Take another name.',
  },
  NOT_A_DATABASE: {
    status: 400,
    meaning: 'The file is no SQLite database.',
    advice: 'SQL text goes in through `tidemark sql`, CSV through `.import`.',
  },
  BATON_INVALID: {
    status: 400,
    meaning: 'The baton names no stream, or one that somebody else has opened.',
    advice: 'Open a new stream by sending no baton, and begin the transaction again.',
  },
  BATON_REUSED: {
    status: 400,
    meaning: 'The baton was used before.',
    advice: 'Wait for each answer: it brings the baton of the next request.',
  },
  STREAM_EXPIRED: {
    status: 400,
    meaning:
      'Nothing was asked of the stream for too long, or its compute node is gone. Its transaction was rolled back.',
    advice: 'Open a new stream, and begin the transaction again.',
  },
  STREAM_CLOSED: {
    status: 400,
    meaning: 'The stream, or the cursor, was closed or has failed to open.',
    advice: 'Open a new one.',
  },
  TRANSACTION_TIMEOUT: {
    status: 400,
    meaning: 'The transaction rested while others waited to write, or took too long. It was rolled back.',
    advice: 'Send `ROLLBACK`, then begin it again.',
  },
  TRANSACTION_LOST: {
    status: 400,
    meaning: 'The transaction was rolled back with a statement that failed, or with its engine.',
    advice: 'Send `ROLLBACK`, then begin it again.',
  },
  KILLED: {
    status: 400,
    meaning: 'An operator has ended the statement: `tidemark kill`.',
    advice: 'Ask the operator before you send it again; of an open transaction, send `ROLLBACK`.',
  },
  RESPONSE_TOO_LARGE: {
    status: 400,
    meaning: 'The result is larger than one answer may be.',
    advice: 'Read it through a cursor, or in parts with `LIMIT`.',
  },
  CORRUPT: {
    status: 500,
    meaning: 'A checksum or a format check failed.',
    advice: 'Run `tidemark scrub`. Of an imported file: `PRAGMA integrity_check`.',
  },
  WRONG_CLUSTER: {
    status: 500,
    meaning: 'A node, or its data directory, belongs to another cluster.',
    advice: 'Compare the list of nodes with the directories.',
  },
  WRONG_FORMAT: {
    status: 500,
    meaning: 'The data has a format that this version does not know.',
    advice: 'Start a newer version.',
  },
  WRONG_KEY: {
    status: 500,
    meaning: 'The data is encrypted, and its master key was not given.',
    advice: 'Give the key that the message names: [encryption](encryption.md).',
  },
  IO_ERROR: {
    status: 500,
    meaning: 'A disk or a file failed.',
    advice: 'The log has the error of the operating system.',
  },
  INTERNAL: {
    status: 500,
    meaning: 'A fault of Tidemark itself.',
    advice: 'Please report it, with what the compute node’s log says.',
  },
  NO_QUORUM: {
    status: 503,
    meaning: 'Too few storage nodes answer. Nothing was written.',
    advice: 'Look at `tidemark status`; the volume goes on by itself when they are back.',
  },
  OUTCOME_UNKNOWN: {
    status: 503,
    meaning: 'A commit was sent, and could not be confirmed in time. It may be there, or may yet come.',
    advice: 'Look whether it is there before you send it again.',
  },
  DEPOSED: {
    status: 503,
    meaning: 'Another compute node has taken the volume over.',
    advice: 'Ask again, or ask that one.',
  },
  DATA_AT_RISK: {
    status: 503,
    meaning: 'Storage nodes lack data that was acknowledged. The volume stays closed rather than lose it.',
    advice: 'Bring the missing storage nodes back, with their disks.',
  },
  OVERLOADED: {
    status: 503,
    meaning: 'A limit of the process is reached: streams, volumes, memory.',
    advice: 'Try again later; close what is not needed.',
  },
  UNAVAILABLE: {
    status: 503,
    meaning:
      'The process is starting, stopping or unreachable, or the value of `last_insert_rowid()` or `changes()` was lost in a failover.',
    advice: 'Try again in a moment. Take a lost value from the result of the write.',
  },
  INTERRUPTED: {
    status: 503,
    meaning: 'The work was stopped before its end.',
    advice: 'Send it again if it is still wanted.',
  },
  STALE_EPOCH: {
    status: 503,
    meaning: 'A storage node has promised itself to a newer writer.',
    advice: 'Try again: the compute node finds out who that is.',
  },
  STALE_CONFIG: {
    status: 503,
    meaning: 'The members of a protection group have changed meanwhile.',
    advice: 'Try again.',
  },
  BEHIND: {
    status: 503,
    meaning: 'A storage node has not received all that the read needs yet.',
    advice: 'Try again.',
  },
  NO_SEGMENT: {
    status: 503,
    meaning: 'A storage node that was asked keeps no copy of that data.',
    advice: 'Try again.',
  },
  QUARANTINED: {
    status: 503,
    meaning: 'A storage node lost data that it had acknowledged, and waits for its peers to give it back.',
    advice: 'Start the other storage nodes.',
  },
  TIMEOUT: {
    status: 504,
    meaning: 'Something took longer than it may.',
    advice: 'Try again; read large results in parts.',
  },
  DISK_FULL: {
    status: 507,
    meaning: 'A disk has too little room left.',
    advice: 'Make room; writes go on by themselves.',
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
