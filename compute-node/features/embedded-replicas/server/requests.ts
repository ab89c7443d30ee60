/** Decodes the requests of the service `proxy.Proxy`. Every function throws only BAD_REQUEST. */
import type { Condition, SqlValue, Statement, Step } from '../../../engine/api.ts';
import { MalformedError } from '../../../server/hrana/protocol-error.ts';
import type { MessageReader } from '../../../server/hrana/protobuf/reader.ts';
import { decodeValue } from './values.ts';

/** libSQL's clients send a UUID. */
const MAX_CLIENT_ID_CHARS = 128;

export function readDescribe(message: MessageReader): { readonly clientId: string; readonly sql: string } {
  let [clientId, sql] = ['', ''];
  readFields(message, { 1: () => (clientId = message.string()), 2: () => (sql = message.string()) });
  return { clientId: checkedClientId(clientId), sql };
}

export function readExecute(
  message: MessageReader,
  maxConditionDepth: number,
): { readonly clientId: string; readonly steps: readonly Step[] } {
  let clientId = '';
  let steps: readonly Step[] = [];
  readFields(message, {
    1: () => (clientId = message.string()),
    2: () => (steps = readList(message.message(), (step, i) => readStep(step, i, maxConditionDepth))),
  });
  if (steps.length === 0) throw new MalformedError('the request has no statement');
  return { clientId: checkedClientId(clientId), steps: stoppingAtErrors(steps) };
}

/**
 * The client sends a script as steps without conditions, and reports only its first error. The script must
 * stop there, as it does in SQLite: its COMMIT would otherwise commit the rest of a failed transaction.
 */
function stoppingAtErrors(steps: readonly Step[]): readonly Step[] {
  if (steps.some(({ condition }) => condition !== null)) return steps;
  return steps.map(({ statement }, i) => ({
    statement,
    condition: i === 0 ? null : { kind: 'ok', step: i - 1 },
  }));
}

function checkedClientId(clientId: string): string {
  if (clientId.length > 0 && clientId.length <= MAX_CLIENT_ID_CHARS) return clientId;
  throw new MalformedError(`the client id must have 1 to ${MAX_CLIENT_ID_CHARS} characters`);
}

function readStep(message: MessageReader, index: number, maxDepth: number): Step {
  let statement = null as Statement | null;
  let condition: Condition | null = null;
  readFields(message, {
    1: () => (condition = readCondition(message.message(), index, maxDepth)),
    2: () => (statement = readStatement(message.message())),
  });
  if (statement === null) throw new MalformedError(`step ${index} has no statement`);
  return { statement, condition };
}

function readStatement(message: MessageReader): Statement {
  let sql = '';
  let args: Statement['args'] = [];
  let namedArgs: Statement['namedArgs'] = [];
  let wantRows = true;
  readFields(message, {
    1: () => (sql = message.string()),
    2: () => (args = readList(message.message(), readValue)),
    3: () => (namedArgs = readNamedArgs(message.message())),
    4: () => (wantRows = !message.bool()),
  });
  return { sql, args, namedArgs, wantRows };
}

function readNamedArgs(message: MessageReader): Statement['namedArgs'] {
  const names: string[] = [];
  const values: SqlValue[] = [];
  readFields(message, {
    1: () => names.push(message.string()),
    2: () => values.push(readValue(message.message())),
  });
  if (names.length !== values.length)
    throw new MalformedError(`${names.length} names of arguments have ${values.length} values`);
  return names.map((name, i) => ({ name, value: values[i] ?? null }));
}

function readValue(message: MessageReader): SqlValue {
  let data: Uint8Array = new Uint8Array(0);
  readFields(message, { 1: () => (data = message.bytes()) });
  return decodeValue(data);
}

function readCondition(message: MessageReader, index: number, depthLeft: number): Condition {
  if (depthLeft === 0) throw new MalformedError(`the condition of step ${index} is nested too deeply`);
  const operands = (): Condition[] =>
    readList(message.message(), (operand) => readCondition(operand, index, depthLeft - 1));
  let condition = null as Condition | null;
  readFields(message, {
    1: () => (condition = { kind: 'ok', step: readEarlierStep(message.message(), index) }),
    2: () => (condition = { kind: 'error', step: readEarlierStep(message.message(), index) }),
    3: () => {
      const cond = operands().at(-1);
      condition = cond === undefined ? null : { kind: 'not', cond };
    },
    4: () => (condition = { kind: 'and', conds: operands() }),
    5: () => (condition = { kind: 'or', conds: operands() }),
    6: () => {
      message.skip();
      condition = { kind: 'is-autocommit' };
    },
  });
  if (condition === null) throw new MalformedError(`the condition of step ${index} is empty`);
  return condition;
}

function readEarlierStep(message: MessageReader, index: number): number {
  let step = 0n;
  readFields(message, { 1: () => (step = message.uint64()) });
  if (step >= index) throw new MalformedError(`the condition of step ${index} names step ${step}`);
  return Number(step);
}

/** Reads a message whose field 1 is a repeated message. */
function readList<T>(message: MessageReader, read: (element: MessageReader, index: number) => T): T[] {
  const list: T[] = [];
  readFields(message, { 1: () => list.push(read(message.message(), list.length)) });
  return list;
}

/** Calls the reader of each field's number, and skips the other fields. */
function readFields(message: MessageReader, readers: Readonly<Record<number, () => unknown>>): void {
  for (let field = message.next(); field !== null; field = message.next()) {
    const read = readers[field];
    if (read === undefined) message.skip();
    else read();
  }
}
