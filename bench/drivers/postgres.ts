/**
 * A minimal client for PostgreSQL's protocol (version 3), comparable to the WebSocket driver. It uses
 * prepared statements with text parameters, and can send a whole transaction in one round trip. It needs
 * `trust` authentication on loopback, and runs one request at a time.
 */
import { connect, type Socket } from 'node:net';

interface PostgresStatement {
  readonly sql: string;
  readonly args: readonly (string | number | null)[];
}

const PROTOCOL_3 = 196_608;

export class PostgresConnection {
  readonly #socket: Socket;
  readonly #prepared = new Map<string, string>();
  readonly #isPreparing: boolean;
  #named = 0;
  #rest: Buffer = Buffer.alloc(0);
  #rows = 0;
  /** Collects the rows if the caller wants to read them. */
  #reader: (string | null)[][] | null = null;
  #failure: Error | null = null;
  #waiting: {
    readonly resolve: (rows: number) => void;
    readonly reject: (error: Error) => void;
  } | null = null;

  private constructor(socket: Socket, isPreparing: boolean) {
    this.#isPreparing = isPreparing;
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    const lost = (): void => this.#settle(new Error('PostgreSQL closed the connection'));
    socket.on('error', (error) => this.#settle(error));
    socket.on('close', lost);
  }

  /** Without `isPreparing`, the server parses and describes each statement every time, as it does for ORMs. */
  static async open(port: number, isPreparing = true, database = 'postgres'): Promise<PostgresConnection> {
    const socket = connect(port, '127.0.0.1');
    const connection = new PostgresConnection(socket, isPreparing);
    const words = Buffer.from(`user\0bench\0database\0${database}\0\0`);
    const head = Buffer.alloc(8);
    head.writeInt32BE(8 + words.length, 0);
    head.writeInt32BE(PROTOCOL_3, 4);
    await connection.#flight(Buffer.concat([head, words]));
    return connection;
  }

  /** Runs the statements in one round trip, and returns their total number of rows. */
  async execute(statements: readonly PostgresStatement[]): Promise<number> {
    const parts: Buffer[] = [];
    const parsed: string[] = [];
    for (const { sql, args } of statements) {
      let name = this.#prepared.get(sql);
      if (name === undefined) {
        name = this.#isPreparing ? `s${this.#named++}` : '';
        if (this.#isPreparing) this.#prepared.set(sql, name);
        parsed.push(sql);
        parts.push(message('P', text(name), text(numbered(sql)), int16(0)));
      }
      const values = args.flatMap((arg) => {
        if (arg === null) return [int32(-1)];
        const bytes = Buffer.from(String(arg));
        return [int32(bytes.length), bytes];
      });
      parts.push(message('B', text(''), text(name), int16(0), int16(args.length), ...values, int16(0)));
      if (!this.#isPreparing) parts.push(message('D', text('P')));
      parts.push(message('E', text(''), int32(0)));
    }
    parts.push(message('S'));
    try {
      return await this.#flight(Buffer.concat(parts));
    } catch (error) {
      // After an error the server skips the rest of the request, so these statements may not be prepared.
      for (const sql of parsed) this.#prepared.delete(sql);
      throw error;
    }
  }

  /** Returns the rows of one statement, with every value as text. */
  async query(statement: PostgresStatement): Promise<readonly (readonly (string | null)[])[]> {
    const rows: (string | null)[][] = [];
    this.#reader = rows;
    try {
      await this.execute([statement]);
    } finally {
      this.#reader = null;
    }
    return rows;
  }

  close(): void {
    this.#socket.destroy();
  }

  #flight(bytes: Buffer): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#rows = 0;
      this.#failure = null;
      this.#socket.write(bytes);
    });
  }

  #onData(chunk: Buffer): void {
    this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (this.#rest.length - at >= 5) {
      const end = at + 1 + this.#rest.readInt32BE(at + 1);
      if (this.#rest.length < end) break;
      this.#onMessage(this.#rest[at]!, this.#rest.subarray(at + 5, end));
      at = end;
    }
    this.#rest = this.#rest.subarray(at);
  }

  #onMessage(kind: number, body: Buffer): void {
    if (kind === 0x44) {
      this.#rows += 1;
      this.#reader?.push(rowValues(body));
    } else if (kind === 0x45) this.#failure ??= new PostgresError(body);
    else if (kind === 0x5a) this.#settle(this.#failure);
  }

  #settle(error: Error | null): void {
    const waiting = this.#waiting;
    this.#waiting = null;
    if (error === null) waiting?.resolve(this.#rows);
    else waiting?.reject(error);
  }
}

/** Replaces each `?` with `$1`, `$2` …. Benchmark SQL has no question marks in string literals. */
function numbered(sql: string): string {
  let count = 0;
  return sql.replaceAll('?', () => `$${++count}`);
}

function message(kind: string, ...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const head = Buffer.alloc(5);
  head[0] = kind.charCodeAt(0);
  head.writeInt32BE(body.length + 4, 1);
  return Buffer.concat([head, body]);
}

function text(value: string): Buffer {
  return Buffer.from(`${value}\0`);
}

function int16(value: number): Buffer {
  const bytes = Buffer.alloc(2);
  bytes.writeInt16BE(value);
  return bytes;
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

/** Decodes a row: the number of values, then each value after its length, which is −1 for NULL. */
function rowValues(body: Buffer): (string | null)[] {
  let at = 2;
  return Array.from({ length: body.readInt16BE(0) }, () => {
    const length = body.readInt32BE(at);
    at += 4;
    if (length < 0) return null;
    at += length;
    return body.toString('utf8', at - length, at);
  });
}

/** An error response. Each field is a letter followed by text; `M` is the message. */
export class PostgresError extends Error {
  /** The SQLSTATE code. */
  readonly state: string;

  constructor(body: Buffer) {
    const fields = body.toString('utf8').split('\0');
    const field = (type: string) => fields.find((one) => one.startsWith(type))?.slice(1);
    super(`PostgreSQL: ${field('M') ?? 'unknown error'}`);
    this.state = field('C') ?? '';
  }
}
