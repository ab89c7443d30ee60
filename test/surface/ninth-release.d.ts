export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFields = Readonly<Record<string, unknown>> & {
  readonly time?: never;
  readonly level?: never;
  readonly message?: never;
};
export interface Logger {
  log(level: LogLevel, message: string, fields?: LogFields): void;
  with(fields: LogFields): Logger;
}
export type ChangeValue =
  | null
  | number
  | string
  | {
      readonly integer: string;
    }
  | {
      readonly real: string;
    }
  | {
      readonly blob: string;
    }
  | {
      readonly text: string;
    };
export type ChangeRow = Readonly<Record<string, ChangeValue>>;
interface RowEventOf<Kind, Before, After> {
  readonly kind: Kind;
  readonly table: string;
  readonly key: ChangeRow;
  readonly before: Before;
  readonly after: After;
}
export type RowEvent =
  | RowEventOf<'read', null, ChangeRow>
  | RowEventOf<'insert', null, ChangeRow>
  | RowEventOf<'update', ChangeRow, ChangeRow>
  | RowEventOf<'delete', ChangeRow, null>;
export interface SchemaEvent {
  readonly kind: 'schema';
  readonly change: 'created' | 'altered' | 'dropped';
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly sql: string;
  readonly before: string | null;
  readonly columns?: readonly {
    readonly name: string;
    readonly type: string;
    readonly default: ChangeValue;
  }[];
  readonly keyColumns?: readonly string[];
}
export interface NumberEvent {
  readonly kind: 'number';
  readonly name: 'user_version' | 'application_id' | 'autoincrement';
  readonly table: string | null;
  readonly before: ChangeValue;
  readonly after: ChangeValue;
}
export interface CommitEvent {
  readonly kind: 'commit';
  readonly cursor: string;
  readonly lsn: number;
  readonly cause: 'write' | 'backtrack' | 'switch' | 'snapshot';
  readonly committedAtMicros: number;
}
export interface HeartbeatEvent {
  readonly kind: 'heartbeat';
  readonly cursor: string;
  readonly lsn: number;
}
export type ChangeEvent = RowEvent | SchemaEvent | NumberEvent | CommitEvent | HeartbeatEvent;
export interface CommitSummary extends CommitEvent {
  readonly tables: readonly {
    readonly table: string;
    readonly inserted: number;
    readonly updated: number;
    readonly deleted: number;
  }[];
  readonly schema: readonly Pick<SchemaEvent, 'change' | 'type' | 'name' | 'table'>[];
  readonly numbers: readonly Omit<NumberEvent, 'kind'>[];
}
export type FormatName = 'drizzle' | 'prisma' | 'dbmate' | 'goose' | 'golang-migrate' | 'plain';
export type Resolution = 'applied' | 'rolled-back';
/// <reference lib="esnext.disposable" preserve="true" />
export type IntMode = 'number' | 'bigint' | 'string';
export type Value = null | string | number | bigint | ArrayBuffer;
export type InValue = Value | boolean | Uint8Array | Date;
export type InArgs = InValue[] | Record<string, InValue>;
export type InStatement =
  | {
      sql: string;
      args?: InArgs;
    }
  | string;
export type TransactionMode = 'write' | 'read' | 'deferred' | 'concurrent';
export interface Row {
  length: number;
  [index: number]: Value;
  [name: string]: Value;
}
export interface ResultSet {
  columns: string[];
  columnTypes: string[];
  rows: Row[];
  rowsAffected: number;
  lastInsertRowid: bigint | undefined;
  toJSON(): unknown;
}
export interface Transaction {
  execute(stmt: InStatement): Promise<ResultSet>;
  batch(stmts: InStatement[]): Promise<ResultSet[]>;
  executeMultiple(sql: string): Promise<void>;
  rollback(): Promise<void>;
  commit(): Promise<void>;
  close(): void;
  readonly closed: boolean;
}
export interface VolumeOptions {
  readonly intMode?: IntMode;
  readonly consistency?: 'strong' | 'session' | 'snapshot';
}
export interface NewVolumeOptions {
  readonly foreignKeys?: boolean;
}
export interface ChangesOptions {
  readonly from?: string | undefined;
  readonly snapshot?: boolean | undefined;
  readonly table?: string | readonly string[] | undefined;
  readonly net?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}
export interface Client {
  execute(stmt: InStatement): Promise<ResultSet>;
  execute(sql: string, args?: InArgs): Promise<ResultSet>;
  batch(stmts: (InStatement | [string, InArgs?])[], mode?: TransactionMode): Promise<ResultSet[]>;
  migrate(stmts: InStatement[]): Promise<ResultSet[]>;
  transaction(mode?: TransactionMode): Promise<Transaction>;
  executeMultiple(sql: string): Promise<void>;
  sync(): Promise<undefined>;
  close(): Promise<void>;
  reconnect(): void;
  readonly closed: boolean;
  readonly protocol: string;
  volume(name: string, options?: VolumeOptions): Client;
  createVolume(name: string, options?: NewVolumeOptions): Promise<void>;
  changes(options?: ChangesOptions): AsyncIterableIterator<ChangeEvent>;
  [Symbol.asyncDispose](): Promise<void>;
}
export declare class LibsqlError extends Error {
  code: string;
  extendedCode?: string;
  rawCode?: number;
  constructor(message: string, code: string, extendedCode?: string, rawCode?: number, cause?: Error);
}
export declare class LibsqlBatchError extends LibsqlError {
  statementIndex: number;
  constructor(
    message: string,
    statementIndex: number,
    code: string,
    extendedCode?: string,
    rawCode?: number,
    cause?: Error,
  );
}
export interface OpenConfig {
  readonly nodes?: string | readonly StorageNodeAddress[];
  readonly directory?: string;
  readonly storageProcesses?: number;
  readonly tls?: OpenTls;
  readonly volume?: string;
  readonly create?: boolean;
  readonly intMode?: VolumeOptions['intMode'];
  readonly concurrency?: number;
  readonly consistency?: VolumeOptions['consistency'];
  readonly computeId?: string;
  readonly memoryBytes?: number;
  readonly pageCacheBytes?: number;
  readonly cacheMemoryBytes?: number;
  readonly cacheDir?: string;
  readonly cacheDiskBytes?: number;
  readonly maxTransactionBytes?: number;
  readonly transactionMemoryBytes?: number;
  readonly tempDir?: string;
  readonly tempBytes?: number;
  readonly sqlMemoryBytes?: number;
  readonly maxSqlThreads?: number;
  readonly threadPerVolume?: boolean;
  readonly shortPath?: boolean;
  readonly statementTimeoutMs?: number;
  readonly transactionTimeoutMs?: number;
  readonly busyTimeoutMs?: number;
  readonly commitTimeoutMs?: number;
  readonly deadlineFactor?: number;
  readonly backup?: OpenBackup;
  readonly models?: string | Readonly<Record<string, OpenModel>>;
  readonly logger?: Logger;
}
export interface OpenTls {
  readonly cert: string;
  readonly key: string;
  readonly clusterCa: string;
  readonly allowPlain?: 'no' | 'all';
}
export interface StorageNodeAddress {
  readonly nodeId: string;
  readonly az: string;
  readonly address: string;
}
export interface OpenModel {
  readonly url: string;
  readonly model: string;
  readonly key?: string | undefined;
  readonly keyFile?: string;
  readonly dimensions?: number;
  readonly volumes?: readonly string[];
  readonly role?: 'read' | 'write' | 'schema' | 'branch' | 'admin';
  readonly maxInputs?: number;
  readonly timeoutMs?: number;
  readonly batchSize?: number;
  readonly concurrency?: number;
  readonly parameters?: Readonly<Record<string, unknown>>;
}
export interface OpenBackup {
  readonly url: string;
  readonly days?: number;
  readonly volumes?: readonly string[];
  readonly intervalMs?: number;
  readonly verifyMs?: number;
}
export interface RetryOptions {
  readonly maxAttempts?: number;
}
export interface ConcurrentOptions extends RetryOptions {
  readonly lockAfter?: number;
}
export interface RetriedTransaction {
  execute(sql: string): Promise<unknown>;
  batch(statements: string[]): Promise<unknown>;
  commit(): Promise<void>;
  close(): void;
}
export interface RetryingClient<T extends RetriedTransaction> {
  readonly protocol: string;
  transaction(mode?: 'write' | 'deferred'): Promise<T>;
}
export declare function isConflict(error: unknown): boolean;
export declare function retryOnConflict<Result>(
  attempt: (conflicts: number) => Promise<Result>,
  { maxAttempts }?: RetryOptions,
): Promise<Result>;
export declare function concurrentTransaction<T extends RetriedTransaction, Result>(
  client: RetryingClient<T>,
  work: (transaction: T) => Promise<Result>,
  options?: ConcurrentOptions,
): Promise<Result>;
export interface FolderOptions {
  readonly format?: FormatName | undefined;
  readonly journal?: string | undefined;
  readonly ignore?: readonly string[] | undefined;
  readonly allowUnclear?: readonly string[] | undefined;
}
export interface JournalOptions {
  readonly to?: string | undefined;
  readonly baseline?: string | undefined;
  readonly allowChanged?: readonly string[] | undefined;
  readonly allowOutOfOrder?: boolean | undefined;
  readonly resolve?: Resolution | undefined;
}
export interface ApplyOptions extends JournalOptions {
  readonly foreignKeys?: 'check' | 'on' | 'off' | undefined;
}
export interface FollowOptions {
  readonly maps?: Readonly<Record<string, string>> | undefined;
  readonly mapsBack?: Readonly<Record<string, string>> | undefined;
  readonly own?: readonly string[] | undefined;
  readonly renames?: readonly string[] | undefined;
  readonly drops?: readonly string[] | undefined;
}
export interface RunOptions extends ApplyOptions, FollowOptions {
  readonly online?: boolean | undefined;
  readonly jobs?: number | undefined;
  readonly keepGoing?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  readonly status?: boolean | undefined;
  readonly onProgress?: ((progress: MigrateProgress) => void) | undefined;
}
export interface MigrateOptions extends FolderOptions, RunOptions {
  readonly folder: string | URL;
  readonly url?: string | undefined;
  readonly authToken?: string | undefined;
  readonly volumes?: string | readonly string[] | undefined;
}
export type MigrateProgress =
  | {
      readonly kind: 'migration';
      readonly volume: string;
      readonly migration: string;
    }
  | {
      readonly kind: 'waiting';
      readonly volume: string;
      readonly reason: string;
    }
  | {
      readonly kind: 'online';
      readonly volume: string;
      readonly activity: string;
    }
  | {
      readonly kind: 'notice';
      readonly volume: string;
      readonly text: string;
    }
  | {
      readonly kind: 'volume';
      readonly result: VolumeResult;
      readonly done: number;
      readonly total: number;
    };
export interface AppliedMigration {
  readonly name: string;
  readonly lockMs: number;
}
export interface Rehearsal {
  readonly migrations: readonly AppliedMigration[];
  readonly schema: readonly SchemaChange[];
  readonly rows: readonly RowChanges[];
  readonly losses: readonly Loss[];
}
export interface SchemaChange {
  readonly change: 'created' | 'dropped' | 'altered';
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  readonly before: string | null;
}
export interface RowChanges {
  readonly table: string;
  readonly inserted: number;
  readonly changed: number;
  readonly deleted: number;
}
export interface Loss {
  readonly table: string;
  readonly column: string | null;
  readonly count: number;
  readonly isDropped: boolean;
}
export interface OnlineOutcome {
  readonly standby: string;
  readonly pauseMs: number | null;
  readonly rollbackObstacle: string | null;
  readonly verification: {
    readonly tables: number;
    readonly rows: number;
    readonly uncompared: readonly {
      readonly table: string;
      readonly column: string;
    }[];
  } | null;
}
export interface MigrationFailure {
  readonly code: string;
  readonly message: string;
  readonly nextStep: string | null;
  readonly file: string | null;
  readonly line: number | null;
}
export interface VolumeResult {
  readonly volume: string;
  state: 'migrated' | 'current' | 'behind' | 'failed' | 'skipped';
  readonly applied: AppliedMigration[];
  readonly assumed: string[];
  pending: readonly string[];
  undo: string | null;
  readonly notices: string[];
  rehearsal?: Rehearsal;
  online?: OnlineOutcome;
  error?: MigrationFailure;
}
export interface MigrateResult {
  readonly format: FormatName;
  readonly journal: string;
  readonly notices: readonly string[];
  readonly volumes: readonly VolumeResult[];
}
export declare function open(config?: OpenConfig): Promise<Client>;
export declare function migrate(options: MigrateOptions): Promise<MigrateResult>;
