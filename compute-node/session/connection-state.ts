/**
 * The rule for a connection that ends with its call. On a file, its settings, temporary objects and transaction would
 * decide the results of later calls. Here those would silently run without them, so the call fails before it runs if
 * it would leave behind:
 *
 * 1. an open transaction;
 * 2. foreign keys that are off, unless it loads a dump into an empty volume;
 * 3. another changed setting or a temporary object that none of its own statements can use;
 * 4. a temporary trigger, or a temporary table or view that hides a real one.
 *
 * A rehearsal (rehearsal.ts) says what the call would leave.
 */
import { isSameName } from '../engine/sql/names.ts';
import { objectChangeOf } from '../engine/sql/object-change.ts';
import { usesPragma } from '../engine/sql/pragma-statement.ts';
import { namesOf } from '../engine/sql/syntax.ts';
import { INTEGRITY_PRAGMAS } from '../engine/sql/text.ts';
import { endsTransaction } from '../engine/sql/transaction-statement.ts';
import { firstWords, verbOf } from '../engine/sql/words.ts';
import type { OwnQuery } from './own-query.ts';
import { type Flag, isSetting, pragmaText, type Settings } from './pragma-settings.ts';
import { objectsAfter, REAL_NAMES, Rehearsal } from './rehearsal.ts';

const WRITES = /^(?:INSERT|REPLACE|UPDATE|DELETE)$/;
const HAS_ROWS = /^(?:SELECT|VALUES|INSERT|REPLACE|UPDATE|DELETE)$/;

export interface CallState {
  readonly flags: ReadonlyMap<Flag, { readonly isOn: boolean; readonly isUsed: boolean }>;
  /** False if no statement has created a temporary object. */
  readonly mayHaveObjects: boolean;
  readonly isInTransaction: boolean;
}

export const NO_STATE: CallState = { flags: new Map(), mayHaveObjects: false, isInTransaction: false };

/** The last statements of a connection. */
export interface LastCall {
  readonly statements: readonly string[];
  readonly wasInTransaction: boolean;
  /** The state after them. */
  readonly state: CallState;
}

export interface Loss {
  /** Without an 'unused' object, later statements fail. Without a 'hiding' one, they give other results. */
  readonly kind: 'transaction' | 'setting' | 'hiding' | 'unused';
  readonly flag?: Flag;
  readonly message: string;
  readonly nextStep: string;
}

/** What the client's next connection will be like. */
export interface NextConnection {
  readonly settings: Settings;
  readonly mayWrite: boolean;
  enforcesForeignKeys(): Promise<boolean>;
  /** Runs on the present connection, before the last call. */
  readonly query: OwnQuery;
}

export function stateAfter(before: CallState, statements: readonly string[]): CallState {
  using rehearsal = new Rehearsal(before.isInTransaction);
  const flags = new Map(before.flags);
  let { mayHaveObjects } = before;
  for (const sql of statements) {
    const verb = verbOf(sql);
    for (const [name, { isOn, isUsed }] of flags)
      if (!isUsed && mayUse(name, isOn, verb, sql)) flags.set(name, { isOn, isUsed: true });
    mayHaveObjects ||= verb === 'CREATE' && objectChangeOf(sql)?.schema === 'temp';
    const made = rehearsal.run(sql);
    if (made === null) continue;
    const [name, isOn] = made;
    // Tools end a migration by turning foreign keys on, whatever the value was before it.
    flags.set(name, { isOn, isUsed: name === 'foreign_keys' && isOn && flags.get(name)?.isOn === false });
  }
  return { flags, mayHaveObjects, isInTransaction: rehearsal.isInTransaction };
}

/** Yields what the rule forbids a call to leave behind. */
export async function* lossesOf(call: LastCall, next: NextConnection): AsyncGenerator<Loss> {
  const { state, statements } = call;
  if (state.isInTransaction) {
    yield {
      kind: 'transaction',
      message: 'this call would leave a transaction open, which would end with the call',
      nextStep: "send the COMMIT in the same call, or use the client's transaction() or batch()",
    };
    return;
  }
  for (const [flag, { isOn, isUsed }] of state.flags) {
    if (isUsed || !(await changesResults(flag, isOn, next))) continue;
    const areKeysOff = flag === 'foreign_keys' && !isOn;
    if (areKeysOff && isDump(statements) && (await next.query(`${REAL_NAMES} LIMIT 1`)).length === 0)
      continue;
    const inUrl = `add ~${flag}=${isOn ? 'on' : 'off'} to the volume's name in the URL, or `;
    const ending = areKeysOff ? `, and end that with ${pragmaText(flag, true)}` : '';
    yield {
      kind: 'setting',
      flag,
      message: `${pragmaText(flag, isOn)} would end with this call, so later statements would run without it`,
      nextStep: `${isSetting(flag) ? inUrl : ''}send it in one executeMultiple() or exec() with the statements that need it${ending}`,
    };
  }
  if (state.mayHaveObjects) yield* lostObjects(call, next.query);
}

function mayUse(flag: Flag, isOn: boolean, verb: string, sql: string): boolean {
  switch (flag) {
    case 'foreign_keys':
      return isOn && (WRITES.test(verb) || verb === 'DROP');
    case 'case_sensitive_like':
      return verb !== 'PRAGMA' && namesOf(sql).some((name) => isSameName(name, 'like'));
    case 'legacy_alter_table':
      return verb === 'ALTER';
    case 'recursive_triggers':
      return WRITES.test(verb);
    case 'ignore_check_constraints':
      return WRITES.test(verb) || verb === 'ALTER' || usesPragma(sql, INTEGRITY_PRAGMAS);
    case 'query_only':
      return HAS_ROWS.test(verb) || /^(?:CREATE|ALTER|DROP|EXPLAIN)$/.test(verb);
    default:
      return HAS_ROWS.test(verb);
  }
}

async function changesResults(flag: Flag, isOn: boolean, next: NextConnection): Promise<boolean> {
  const declared = isSetting(flag) ? next.settings.get(flag) : undefined;
  if (isSetting(flag) && flag !== 'case_sensitive_like' && !next.mayWrite) return false;
  if (flag !== 'foreign_keys') return isOn !== (declared ?? flag === 'short_column_names');
  // A tool whose URL has turned foreign keys off still ends its migration with an ON.
  return declared !== false && isOn !== (declared ?? (await next.enforcesForeignKeys()));
}

/** A dump is one transaction after its PRAGMAs. Without rows, only its way to begin tells it from a start-up script. */
function isDump(statements: readonly string[]): boolean {
  const [begin = '', ...body] = statements.filter((sql) => verbOf(sql) !== 'PRAGMA');
  const [verb, word] = firstWords(begin, 2);
  const isOneTransaction = verb === 'BEGIN' && body.findIndex(endsTransaction) === body.length - 1;
  return isOneTransaction && (word === 'TRANSACTION' || body.some((sql) => verbOf(sql) === 'INSERT'));
}

async function* lostObjects(call: LastCall, query: OwnQuery): AsyncGenerator<Loss> {
  for (const { name, isTrigger, isHiding, isUsed } of await objectsAfter(
    call.statements,
    call.wasInTransaction,
    query,
  )) {
    if (isUsed && !isHiding && !isTrigger) continue;
    const harm = isHiding && !isTrigger ? `use the real '${name}'` : 'run without it';
    yield {
      kind: isHiding || isTrigger ? 'hiding' : 'unused',
      message: `the temporary ${isTrigger ? 'trigger' : 'table or view'} '${name}' would end with this call, so later statements would ${harm}`,
      nextStep: 'create, use and drop it in one call or transaction',
    };
  }
}
