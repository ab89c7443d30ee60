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
export type TransactionMode = 'write' | 'read' | 'deferred';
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
export interface BackupConfig {
  readonly url: string;
  readonly days?: number;
  readonly volumes?: readonly string[];
  readonly intervalMs?: number;
  readonly verifyMs?: number;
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
  readonly pageCacheBytes?: number;
  readonly maxTransactionBytes?: number;
  readonly statementTimeoutMs?: number;
  readonly transactionTimeoutMs?: number;
  readonly busyTimeoutMs?: number;
  readonly commitTimeoutMs?: number;
  readonly backup?: OpenBackup;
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
export type OpenBackup = BackupConfig;
export declare function open(config?: OpenConfig): Promise<Client>;
