/**
 * The oldest HTTP interface of libSQL's server: `{"statements": [sql | {"q", "params"}]}` → `[{"results":
 * {columns, rows}} | {"error"} | null]`. Statements run one after another until one fails; values are plain
 * JSON, blobs `{"base64"}`.
 */
import type { BatchEvent, SqlValue, Statement, Step, StepEnd } from '../../engine/api.ts';
import { reportSqlError, SessionError } from '../../session/errors.ts';
import { floatOutOfRange, decodeBlob, int64 } from './decode-value.ts';
import { encodeError, encodeRefusal } from './encode-result.ts';
import { encodeBase64, encodeFloat } from '../../engine/json-values.ts';
import { JsonNumber } from './exact-json.ts';
import { asArray, asObject, asText } from './json-read.ts';
import { joined, type Text, TextWriter, text } from './long-text.ts';
import { MalformedError } from './protocol-error.ts';
import { type CollectOptions, ResultLimit } from './result-limit.ts';

/** `json` may come from `parseExactJson` or from an ordinary JSON parser. */
export function decodeLegacyStatements(json: unknown): readonly Statement[] {
  return asArray(json, 'statements').map((entry, i) => {
    const what = `statements[${i}]`;
    if (typeof entry === 'string') {
      return { sql: asText(entry, what), args: [], namedArgs: [], wantRows: true };
    }
    const object = asObject(entry, what);
    const sql = asText(object.q, `${what}.q`);
    const { params } = object;
    if (params == null) return { sql, args: [], namedArgs: [], wantRows: true };
    if (Array.isArray(params)) {
      return { sql, args: params.map((value) => legacyValue(value, what)), namedArgs: [], wantRows: true };
    }
    const namedArgs = Object.entries(asObject(params, `${what}.params`)).map(([name, value]) => ({
      name: asText(name, `a name in ${what}.params`),
      value: legacyValue(value, what),
    }));
    return { sql, args: [], namedArgs, wantRows: true };
  });
}

function legacyValue(json: unknown, what: string): SqlValue {
  switch (typeof json) {
    case 'string':
      return asText(json, `a parameter of ${what}`);
    case 'boolean':
      return json ? 1n : 0n;
    case 'number':
      if (Number.isSafeInteger(json)) return BigInt(json);
      if (Number.isFinite(json)) return json;
      break;
    case 'object':
      if (json === null) return null;
      if (json instanceof JsonNumber) return numberAsWritten(json, what);
      if (!Array.isArray(json) && 'base64' in json) return decodeBlob(json.base64);
      break;
  }
  throw new MalformedError(
    `a parameter of ${what} is not a valid SQL value`,
    'use null, a boolean, a finite number, a string or {"base64": …}',
  );
}

/**
 * Returns an integer, or a real if the number has a fraction or an exponent. Clients that have only floats
 * write large ones like integers, so one beyond 64 bits is accepted as a real if it round-trips exactly.
 */
function numberAsWritten({ digits }: JsonNumber, what: string): SqlValue {
  const real = Number(digits);
  if (!Number.isFinite(real)) throw floatOutOfRange();
  if (/[.eE]/.test(digits) || digits === '-0') return real;
  const integer = int64(digits);
  if (integer !== null) return integer;
  if (String(real) === digits) return real;
  throw new MalformedError(
    `the integer ${digits.slice(0, 40)}, a parameter of ${what}, does not fit in 64 bits`,
    'send it as a string to store it as text',
  );
}

/** Makes each step depend on the previous one, and rolls back a transaction that a failure leaves open. */
export function legacySteps(statements: readonly Statement[]): readonly Step[] {
  const steps: Step[] = statements.map((statement, i) => ({
    statement,
    condition: i === 0 ? null : { kind: 'ok', step: i - 1 },
  }));
  steps.push({
    statement: { sql: 'ROLLBACK', args: [], namedArgs: [], wantRows: false },
    condition: {
      kind: 'and',
      conds: [
        { kind: 'not', cond: { kind: 'ok', step: statements.length - 1 } },
        { kind: 'not', cond: { kind: 'is-autocommit' } },
      ],
    },
  });
  return steps;
}

export class LegacyCollector {
  readonly #limit: ResultLimit;
  readonly #hasTextErrors: boolean;
  readonly #texts: Text[] = [];
  #columns = '';
  #rows = new TextWriter();
  #bytes = 0;

  /** With `hasTextErrors`, a statement's `error` is its message, as in libSQL's server, instead of an object. */
  constructor(options: CollectOptions, hasTextErrors = false) {
    this.#hasTextErrors = hasTextErrors;
    this.#limit = new ResultLimit(options, tooLarge);
  }

  get refusal(): SessionError | null {
    return this.#limit.refusal;
  }

  readonly onEvent = (event: BatchEvent): void => {
    switch (event.kind) {
      case 'step-begin':
        this.#columns = event.columns.map(({ name }) => JSON.stringify(name)).join(',');
        this.#rows = new TextWriter();
        break;
      case 'rows':
        for (const row of event.rows) this.#takeRow(row);
        break;
      case 'step-end':
        this.#limit.onStepEnd(event);
        this.#texts[event.step] =
          text`{"results":{"columns":[${this.#columns}],"rows":[${this.#rows.take()}],${statisticsOf(event)}}}`;
        break;
      case 'step-error': {
        const report = reportSqlError(event.error);
        this.#texts[event.step] = this.#hasTextErrors
          ? encodeRefusal(report)
          : `{"error":${encodeError(report)}}`;
        break;
      }
      case 'step-skipped':
        break;
    }
  };

  readonly onRestart = (): void => {
    this.#texts.length = 0;
    this.#bytes = 0;
    this.#limit.onRestart();
  };

  body(count: number): Text {
    // This interface never leaves a transaction open.
    this.#limit.throwIfRefused(true);
    const texts = Array.from({ length: count }, (_, i) => this.#texts[i] ?? 'null');
    return text`[${joined(texts, ',')}]`;
  }

  #takeRow(row: readonly SqlValue[]): void {
    if (this.#limit.refusal !== null) return;
    const values = `[${row.map(legacyJson).join(',')}]`;
    this.#rows.add(this.#rows.length === 0 ? values : `,${values}`);
    this.#bytes += values.length;
    this.#limit.refusesAt(this.#bytes);
  }
}

function tooLarge(_bytes: number, maxBytes: number): SessionError {
  return new SessionError(
    'RESPONSE_TOO_LARGE',
    `the results are larger than this compute node can buffer (${maxBytes} bytes for one response)`,
    'read them in parts with LIMIT, or through /v3/cursor',
  );
}

function statisticsOf({ rowsRead, rowsWritten, durationMs }: StepEnd): string {
  return `"rows_read":${rowsRead},"rows_written":${rowsWritten},"query_duration_ms":${durationMs}`;
}

function legacyJson(value: SqlValue): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return encodeFloat(value);
  if (value === null) return 'null';
  return `{"base64":"${encodeBase64(value)}"}`;
}
