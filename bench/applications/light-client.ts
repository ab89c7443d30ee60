/**
 * Sends the requests of `@libsql/client` for a small part of its CPU time, which exceeds the server's. Over HTTP,
 * the bytes are the same. Over WebSocket, the messages have other ids, and those of one call are written together.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { WebSocket } from 'ws';
import { ConnectionLost, type WsTarget } from '../drivers/ws.ts';
import { type Arg, beginSql, type Row, type SqlStatement } from '../ways/way.ts';
import { type ExecuteResponse, readRows } from '../ways/ws.ts';
import { anyOf, type Call, type Caller, times } from './application.ts';

/** The largest response, of 1,000 rows, takes a quarter of this. */
const RESPONSE_BYTES = 2 * 1024 * 1024;

interface Waiting {
  readonly resolve: (response: Buffer) => void;
  readonly reject: (error: Error) => void;
}

/** The volumes must be on one compute node. */
export async function lightHttpCaller(volumes: readonly WsTarget[]): Promise<Caller> {
  const { host, hostname, port } = new URL(volumes[0]!.httpOrigin);
  const heads = volumes.map((volume) => headOf(host, volume));
  const buffer = Buffer.allocUnsafeSlow(RESPONSE_BYTES);
  let end = 0;
  let waiting: Waiting | undefined;
  const callback = (length: number): boolean => {
    end += length;
    const start = buffer.subarray(0, end).indexOf('\r\n\r\n') + 4;
    if (start < 4) return true;
    const head = buffer.toString('latin1', 0, start);
    const bodyBytes = /content-length: (\d+)/i.exec(head)?.[1];
    if (bodyBytes === undefined) waiting?.reject(new Error(`a response has no length: ${head}`));
    else if (end >= start + Number(bodyBytes)) {
      waiting?.resolve(buffer.subarray(start, end));
      end = 0;
    }
    return true;
  };
  const onread = { buffer: () => buffer.subarray(end), callback };
  const socket = connect({ host: hostname, port: Number(port), noDelay: true, onread });
  await once(socket, 'connect');
  const lose = (cause?: Error): void => waiting?.reject(new ConnectionLost(cause));
  socket.on('error', lose).on('close', () => lose());
  const send = ({ statements }: Call): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      waiting = { resolve, reject };
      const body = `{"requests":[${pipelineOf(statements)},{"type":"close"}]}`;
      if (socket.destroyed) lose();
      else socket.write(`${anyOf(heads)}${Buffer.byteLength(body)}\r\n\r\n${body}`);
    });
  return callerOf(send, () => socket.destroy());
}

/** Returns callers that share one socket. They send only single statements. */
export async function lightWsCallers(
  { httpOrigin, volume, authToken }: WsTarget,
  count: number,
): Promise<Caller[]> {
  const webSocket = new WebSocket(`${httpOrigin.replace(/^http/, 'ws')}/${volume}/`, ['hrana2', 'hrana1']);
  const [[upgrade]] = await Promise.all([once(webSocket, 'upgrade'), once(webSocket, 'open')]);
  const socket: Socket = upgrade.socket;
  const waiting = new Map<number, Waiting>();
  const sqlIds = new Map<string, number>();
  let lastId = 0;
  const lose = (cause?: Error): void => {
    for (const { reject } of waiting.values()) reject(new ConnectionLost(cause));
  };
  webSocket.on('error', lose).on('close', () => lose());
  webSocket.on('message', (message: Buffer) => {
    const id = Number(/"request_id":(\d+)/.exec(message.toString('latin1', 0, 64))?.[1]);
    waiting.get(id)?.resolve(message);
    waiting.delete(id);
  });
  webSocket.send(JSON.stringify({ type: 'hello', jwt: authToken ?? undefined }));
  const post = (request: string): void =>
    webSocket.send(`{"type":"request","request_id":${++lastId},"request":${request}}`);
  const send = ({ statements }: Call): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      const stream = `"stream_id":${lastId}`;
      socket.cork();
      post(`{"type":"open_stream",${stream}}`);
      post(`{"type":"execute",${stream},"stmt":${storedStmt(statements[0]!, sqlIds, post)}}`);
      waiting.set(lastId, { resolve, reject });
      post(`{"type":"close_stream",${stream}}`);
      socket.uncork();
      if (socket.destroyed) lose();
    });
  return times(count, () => callerOf(send, () => webSocket.close()));
}

/** Returns a request up to the number in its last header. */
function headOf(host: string, { volume, authToken }: WsTarget): string {
  return [
    `POST /${volume}/v2/pipeline HTTP/1.1`,
    `host: ${host}`,
    'connection: keep-alive',
    'content-type: application/json',
    ...(authToken === null ? [] : [`authorization: Bearer ${authToken}`]),
    'accept: */*',
    'accept-language: *',
    'sec-fetch-mode: cors',
    'user-agent: node',
    'accept-encoding: gzip, deflate',
    'content-length: ',
  ].join('\r\n');
}

function pipelineOf(statements: readonly SqlStatement[]): string {
  if (statements.length === 1) {
    const { sql, args } = statements[0]!;
    return `{"type":"execute","stmt":${stmtOf(`"sql":${JSON.stringify(sql)}`, args, true)}}`;
  }
  const stores: string[] = [];
  const sqlIds = new Map<string, number>();
  const plain = (sql: string): string => stmtOf(`"sql":"${sql}"`, [], false);
  const ok = (step: number): string => `{"type":"ok","step":${step}}`;
  const inner = statements.map((each) => storedStmt(each, sqlIds, (request) => stores.push(request)));
  const steps = [
    `{"stmt":${plain(beginSql('read'))}}`,
    ...[...inner, plain('COMMIT')].map((stmt, i) => `{"condition":${ok(i)},"stmt":${stmt}}`),
    `{"condition":{"type":"not","cond":${ok(inner.length + 1)}},"stmt":${plain('ROLLBACK')}}`,
  ];
  return `${stores},{"type":"batch","batch":{"steps":[${steps}]}}`;
}

/** Refers to the text by its id, and first stores it if it is new. */
function storedStmt(
  { sql, args }: SqlStatement,
  sqlIds: Map<string, number>,
  post: (request: string) => void,
): string {
  if (!sqlIds.has(sql)) {
    post(`{"type":"store_sql","sql_id":${sqlIds.size},"sql":${JSON.stringify(sql)}}`);
    sqlIds.set(sql, sqlIds.size);
  }
  return stmtOf(`"sql_id":${sqlIds.get(sql)}`, args, true);
}

function stmtOf(source: string, args: readonly Arg[], wantsRows: boolean): string {
  return `{${source},"args":[${args.map(argOf)}],"named_args":[],"want_rows":${wantsRows}}`;
}

function argOf(arg: Arg): string {
  if (arg === null) return '{"type":"null"}';
  return `{"type":"${typeof arg === 'number' ? 'float' : 'text'}","value":${JSON.stringify(arg)}}`;
}

function callerOf(send: (call: Call) => Promise<Buffer>, close: () => void): Caller {
  return {
    run: async (call) => countRows(textOf(await send(call), 'latin1')),
    query: async (call) => parseRows(textOf(await send(call), 'utf8')),
    close,
  };
}

function textOf(response: Buffer, encoding: BufferEncoding): string {
  const text = response.toString(encoding);
  const at = text.indexOf('"message":');
  if (at >= 0) throw new Error(`a call failed: ${text.slice(at, at + 500)}`);
  return text;
}

/** Each row of both applications begins with an integer. */
function countRows(text: string): number {
  const start = '[{"type":"integer"';
  let rows = 0;
  for (let at = text.indexOf(start); at >= 0; at = text.indexOf(start, at + 1)) rows += 1;
  return rows;
}

function parseRows(text: string): Row[] {
  const found: Row[] = [];
  JSON.parse(text, (key, value) => {
    if (key === 'rows') found.push(...readRows({ result: { rows: value } } satisfies ExecuteResponse));
    return value;
  });
  return found;
}
