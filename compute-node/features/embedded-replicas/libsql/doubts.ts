/**
 * Applies the allow-list to the expressions of one index. The result is a *doubt*: SQL that is NULL for a row if
 * libSQL computes the same value from it, and otherwise describes what the value depends on.
 *
 * Invariants
 * 1. A doubt examines an operand only after the operand's own doubt was NULL, so both libraries have the same operand.
 * 2. It examines only the operands that SQLite computes for the row, because the others may fail.
 * 3. It is left out where the operands' types rule it out, so many indexes need no query.
 */
import { foldName, quoted } from '../../../engine/sql/names.ts';
import { ALLOW_LIST, COLUMN_DOMAINS, type Entry } from './allow-list.ts';
import { BYTES, type Domain, NUMBER, NUMBER_OR_TEXT, type ValueType } from './domains.ts';
import { type TypeAffinity, type ExpressionTree, parseExpression, textLiteral } from './expression.ts';
import { isPlainDefault, isReadForOldRows, typeOfNumber } from './literals.ts';

export interface IndexInput {
  readonly name: string;
  readonly affinity: TypeAffinity;
  /** The expression, if libSQL computes the column again. */
  readonly generatedBy: string | null;
  readonly defaultSql: string | null;
}

/** Null if it would be NULL for every row. */
export type Doubt = string | null;

/** The definition is outside the allow-list, whatever the rows are. The message says what it uses. */
export class NotAllowed extends Error {}

interface Value {
  readonly sql: string;
  readonly types: readonly ValueType[];
  readonly affinity?: TypeAffinity | undefined;
  readonly doubt: Doubt;
}

type Operation = Extract<ExpressionTree, { kind: 'operation' }>;

/** A doubt repeats its operands, so these bound the main thread's time, memory and stack. */
const MAX_EXPRESSION_CHARS = 20_000;
const MAX_DOUBT_CHARS = 400_000;
const MAX_DEPTH = 200;
const TOO_LARGE = 'an expression that is too large to verify';

const ALL_TYPES: readonly ValueType[] = ['integer', 'real', 'text', 'blob'];
const LITERAL_TYPES = { boolean: 'integer', string: 'text', blob: 'blob' } as const;
const ROWID = /^(?:rowid|oid|_rowid_)$/i;

export class IndexDoubts {
  readonly #columns: ReadonlyMap<string, IndexInput>;
  readonly #seen = new Set<IndexInput>();
  /** The doubts of the columns that were seen, each after those of its inputs. SQLite computes them for every row. */
  #ofColumns: Doubt[] = [];
  #depth = 0;

  constructor(columns: readonly IndexInput[]) {
    this.#columns = new Map(columns.map((column) => [foldName(column.name), column]));
  }

  /** `keys` and `where` are SQL. Throws NotAllowed. */
  of(keys: readonly string[], where: string | null): Doubt {
    const condition = where === null ? null : this.#truth(this.#parse(where), true);
    const ofCondition = firstOf([...this.#ofColumns, condition?.doubt ?? null]);
    this.#ofColumns = [];
    const values = keys.map((key) => this.#value(this.#parse(key)));
    const ofKeys = firstOf([...this.#ofColumns, ...values.map(({ doubt }) => doubt)]);
    return firstOf([ofCondition, condition === null ? ofKeys : branch(condition.sql, ofKeys, null)]);
  }

  #parse(sql: string): ExpressionTree {
    if (sql.length > MAX_EXPRESSION_CHARS) throw new NotAllowed(TOO_LARGE);
    const expression = parseExpression(sql, (name) => this.#columns.has(foldName(name)) || ROWID.test(name));
    if (expression === null) throw new NotAllowed('a row value or other unusual syntax');
    return expression;
  }

  /** `isBranch` is true where SQLite only branches on the value, and so skips what cannot change it. */
  #value(expression: ExpressionTree, isBranch = false): Value {
    if (++this.#depth > MAX_DEPTH) throw new NotAllowed(TOO_LARGE);
    const value = this.#ofKind(expression, isBranch);
    this.#depth -= 1;
    return value;
  }

  #ofKind(expression: ExpressionTree, isBranch: boolean): Value {
    const { sql, kind } = expression;
    if (kind === 'column') return { sql, doubt: null, ...this.#column(expression.name) };
    if (kind === 'operation') return this.#operation(expression, isBranch);
    if (kind === 'null') return { sql, doubt: null, types: [] };
    if (kind !== 'number') return { sql, doubt: null, types: [LITERAL_TYPES[kind]] };
    const type = typeOfNumber(expression.text);
    if (type === null) throw new NotAllowed(`the number ${expression.text}`);
    return { sql, doubt: null, types: [type] };
  }

  #truth(expression: ExpressionTree, isBranch: boolean): Value {
    return within(NUMBER, this.#value(expression, isBranch));
  }

  #column(name: string): Pick<Value, 'types' | 'affinity'> {
    const column = this.#columns.get(foldName(name));
    if (column === undefined) return { types: ['integer'], affinity: 'integer' };
    if (!this.#seen.has(column)) {
      this.#seen.add(column);
      const doubt = this.#ofColumn(column);
      this.#ofColumns.push(doubt);
    }
    return { types: column.affinity === 'text' ? ['text', 'blob'] : ALL_TYPES, affinity: column.affinity };
  }

  #ofColumn({ name, affinity, generatedBy, defaultSql }: IndexInput): Doubt {
    const domain = COLUMN_DOMAINS[affinity];
    if (generatedBy !== null) return within(domain, this.#value(this.#parse(generatedBy))).doubt;
    const value = defaultSql === null ? null : this.#parse(defaultSql);
    if (value === null || !isReadForOldRows(value)) return null;
    if (!isPlainDefault(value, affinity)) throw new NotAllowed(`the default of column ${quoted(name)}`);
    // Text without a digit is no number.
    return value.kind === 'string' && /\d/.test(value.text) ? within(domain, this.#value(value)).doubt : null;
  }

  #operation(operation: Operation, isBranch: boolean): Value {
    const { name, sql } = operation;
    const entry = entryOf(operation);
    const isLogical = /^(?:AND|OR|NOT)$/.test(name);
    const roles = operation.operands.map((_, at) => roleOf(operation, at));
    const plain = operation.operands.map((operand, at) => {
      if (roles[at] === 'condition') return this.#truth(operand, true);
      const domain = entry.domains[at] ?? (entry.domains.at(-1) as Domain);
      return within(domain, this.#value(operand, isBranch && isLogical));
    });
    const compared = entry.compares ? plain.filter((_, at) => roles[at] !== 'result') : [];
    const operands = plain.map((value) => (compared.includes(value) ? comparedWith(compared, value) : value));
    const results =
      name.startsWith('CASE') || name === 'iif()'
        ? operands.filter((_, at) => roles[at] === 'result')
        : operands;
    const { condition } = entry;
    return {
      sql,
      types: entry.result === 'operand' ? [...new Set(results.flatMap(({ types }) => types))] : entry.result,
      affinity: name.startsWith('COLLATE') ? operands[0]?.affinity : entry.affinity,
      doubt: firstOf([
        ofOperands(name, operands, isBranch),
        condition ? unless(condition.of(operands.map((operand) => operand.sql)), condition.outside) : null,
      ]),
    };
  }
}

function entryOf({ name, operands: { length } }: Operation): Entry {
  const entry = ALLOW_LIST.get(name);
  if (entry === undefined) throw new NotAllowed(name);
  if (length < entry.count[0] || length > entry.count[1])
    throw new NotAllowed(`${name} with ${length} argument${length === 1 ? '' : 's'}`);
  return entry;
}

/** Tells the operands of a CASE apart. */
function roleOf({ name, operands }: Operation, at: number): 'condition' | 'result' | 'other' {
  const isLast = at === operands.length - 1;
  if (name === 'CASE') return at > 0 && (at % 2 === 0 || isLast) ? 'result' : 'other';
  if (name !== 'CASE WHEN' && name !== 'iif()') return 'other';
  return at % 2 === 1 || isLast ? 'result' : 'condition';
}

/** Applies invariant 2. */
function ofOperands(name: string, operands: readonly Value[], isBranch: boolean): Doubt {
  const [first, ...rest] = operands;
  if (first === undefined) return null;
  if (name === 'CASE WHEN' || name === 'iif()') return ofArms(operands, (when) => when);
  if (name === 'CASE') return firstOf([first.doubt, ofArms(rest, (when) => `${first.sql} = ${when}`)]);
  if (name === 'coalesce()' || name === 'ifnull()')
    return firstOf([first.doubt, branch(`${first.sql} ISNULL`, ofOperands(name, rest, false), null)]);
  if (isBranch && (name === 'AND' || name === 'OR')) {
    const isOpen = name === 'AND' ? `(NOT ${first.sql}) IS NOT 1` : `(NOT ${first.sql}) IS NOT 0`;
    return firstOf([first.doubt, branch(isOpen, rest[0]?.doubt ?? null, null)]);
  }
  return firstOf(operands.map(({ doubt }) => doubt));
}

function ofArms([when, then, ...rest]: readonly Value[], test: (when: string) => string): Doubt {
  if (when === undefined || then === undefined) return when?.doubt ?? null;
  return firstOf([when.doubt, branch(test(when.sql), then.doubt, ofArms(rest, test))]);
}

/** Adds the conversions that the affinity of any operand can cause. */
function comparedWith(operands: readonly Value[], value: Value): Value {
  const isNumeric = ({ affinity }: Value): boolean => /^(?:integer|real|numeric)$/.test(affinity ?? '');
  const asText = operands.some(({ affinity }) => affinity === 'text') ? within(BYTES, value) : value;
  return operands.some(isNumeric) && !isNumeric(value) ? within(NUMBER_OR_TEXT, asText) : asText;
}

/** Adds the doubt that the value is in the domain. */
function within(domain: Domain, value: Value): Value {
  const arms = value.types.flatMap((type) => {
    const condition = domain[type];
    return condition === undefined ? [] : [`WHEN '${type}' THEN ${condition(value.sql)}`];
  });
  if (arms.length === 0) return value;
  const isInside = `CASE typeof(${value.sql}) ${arms.join(' ')} ELSE 1 END`;
  return { ...value, doubt: firstOf([value.doubt, unless(isInside, domain.outside)]) };
}

function unless(condition: string, description: string): Doubt {
  return branch(condition, null, textLiteral(description));
}

function branch(condition: string, then: Doubt, otherwise: Doubt): Doubt {
  if (then === null && otherwise === null) return null;
  return `CASE WHEN ${condition} THEN ${then ?? 'NULL'} ELSE ${otherwise ?? 'NULL'} END`;
}

/** Returns the first doubt that is not NULL, and computes none of the later ones. */
function firstOf(doubts: readonly Doubt[]): Doubt {
  const present = [...new Set(doubts)].filter((doubt) => doubt !== null);
  if (present.reduce((sum, { length }) => sum + length, 0) > MAX_DOUBT_CHARS) throw new NotAllowed(TOO_LARGE);
  return present.length > 1 ? `coalesce(${present.join(', ')})` : (present[0] ?? null);
}
