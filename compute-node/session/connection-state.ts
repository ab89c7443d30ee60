/**
 * The rule for a connection that ends with its call. On a file, its settings, temporary objects and transaction would
 * decide the results of later calls. Here those would silently run without them, so the call fails before it runs if
 * it would leave behind:
 *
 * 1. an open transaction;
 * 2. a changed setting or a temporary object that none of its own statements can use;
 * 3. a temporary trigger, or a temporary table or view that hides a real one.
 *
 * The state is read from the text, as if every statement succeeded.
 */
import { changesChildren, foreignKeyOf, foreignKeysQuery } from '../engine/sql/foreign-keys.ts';
import { foldName } from '../engine/sql/names.ts';
import { type ObjectChange, objectChangeOf } from '../engine/sql/object-change.ts';
import { namesIn } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { verbOf } from '../engine/sql/words.ts';
import type { OwnQuery } from './own-query.ts';
import { type Flag, isSetting, pragmaText, type Settings, withSettings } from './pragma-settings.ts';

const WRITES = /^(?:INSERT|REPLACE|UPDATE|DELETE)$/;
const HAS_ROWS = /^(?:SELECT|VALUES|INSERT|REPLACE|UPDATE|DELETE)$/;

interface TemporaryObject extends Pick<ObjectChange, 'type' | 'name'> {
  readonly isUsed: boolean;
}

export interface CallState {
  readonly flags: ReadonlyMap<Flag, { readonly isOn: boolean; readonly isUsed: boolean }>;
  readonly objects: readonly TemporaryObject[];
  /** The real tables and views that the statements have created, in lower case. */
  readonly created: readonly string[];
  readonly isInTransaction: boolean;
}

export const NO_STATE: CallState = {
  flags: new Map(),
  objects: [],
  created: [],
  isInTransaction: false,
};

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
  readonly query: OwnQuery;
}

export function stateAfter(before: CallState, scripts: readonly string[]): CallState {
  const flags = new Map(before.flags);
  const created = [...before.created];
  let { objects, isInTransaction } = before;
  let committed = isInTransaction ? [] : objects;
  for (const { sql, sets, isOpen } of withSettings(scripts, !isInTransaction)) {
    const verb = verbOf(sql);
    for (const [name, { isOn, isUsed }] of flags)
      if (!isUsed && mayUse(name, isOn, verb, sql)) flags.set(name, { isOn, isUsed: true });
    if (sets !== null) {
      const [name, isOn] = sets;
      // Tools end a migration by turning foreign keys on, whatever the value was before it.
      flags.set(name, { isOn, isUsed: name === 'foreign_keys' && isOn && flags.get(name)?.isOn === false });
    }
    objects = objectsAfter(objects, sql, created);
    if (verb === 'ROLLBACK' && isInTransaction && !isOpen) objects = committed;
    if (!isOpen) committed = objects;
    isInTransaction = isOpen;
  }
  return { flags, objects, created, isInTransaction };
}

/** Yields what the rule forbids a call to leave behind. */
export async function* lossesOf(state: CallState, next: NextConnection): AsyncGenerator<Loss> {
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
    const inUrl = `add ~${flag}=${isOn ? 'on' : 'off'} to the volume's name in the URL, or `;
    yield {
      kind: 'setting',
      flag,
      message: `${pragmaText(flag, isOn)} would end with this call, so later statements would run without it`,
      nextStep: `${isSetting(flag) ? inUrl : ''}send it in one executeMultiple() or exec() with the statements that need it`,
    };
  }
  for (const { type, name, isUsed } of state.objects) {
    const isHiding =
      type !== 'TRIGGER' && (state.created.includes(foldName(name)) || (await exists(name, next)));
    if (isUsed && !isHiding && type !== 'TRIGGER') continue;
    const harm = isHiding ? `use the real '${name}'` : 'run without it';
    yield {
      kind: isHiding || type === 'TRIGGER' ? 'hiding' : 'unused',
      message: `the temporary ${type.toLowerCase()} '${name}' would end with this call, so later statements would ${harm}`,
      nextStep: 'create, use and drop it in one call or transaction',
    };
  }
}

function mayUse(flag: Flag, isOn: boolean, verb: string, sql: string): boolean {
  switch (flag) {
    case 'foreign_keys':
      // A dump turns them off even if it has no rows.
      return isOn ? WRITES.test(verb) || verb === 'DROP' : verb !== 'PRAGMA' && verb !== 'SELECT';
    case 'case_sensitive_like':
      return verb !== 'PRAGMA' && /\blike\b/i.test(sql);
    case 'legacy_alter_table':
      return verb === 'ALTER';
    case 'recursive_triggers':
      return WRITES.test(verb);
    case 'ignore_check_constraints':
      return WRITES.test(verb) || verb === 'ALTER' || /(?:integrity|quick)_check/i.test(sql);
    case 'query_only':
      return HAS_ROWS.test(verb) || /^(?:CREATE|ALTER|DROP|EXPLAIN)$/.test(verb);
    default:
      return HAS_ROWS.test(verb);
  }
}

/** Adds the name to `created` if the statement gives it to a real table or view. */
function objectsAfter(
  objects: readonly TemporaryObject[],
  sql: string,
  created: string[],
): readonly TemporaryObject[] {
  const change = objectChangeOf(sql);
  const isTrigger = change?.type === 'TRIGGER';
  const target = objects.find(
    ({ type, name }) =>
      change !== null &&
      change.schema !== 'main' &&
      (type === 'TRIGGER') === isTrigger &&
      foldName(name) === foldName(change.name),
  );
  const names = objects.some(({ isUsed }) => !isUsed) ? namesIn(tokensOf(sql)).map(foldName) : [];
  const used = (object: TemporaryObject): TemporaryObject =>
    names.includes(foldName(object.name)) ? { ...object, isUsed: true } : object;
  if (change === null) return names.length === 0 ? objects : objects.map(used);
  const others = objects.filter((object) => object !== target).map(used);
  const { verb, type, schema, newName } = change;
  const name = newName ?? change.name;
  if (verb === 'DROP') return others;
  if (verb === 'CREATE' ? schema === 'temp' : target !== undefined)
    return [...others, { type, name, isUsed: target?.isUsed ?? false }];
  if (!isTrigger) created.push(foldName(name));
  return objects.map(used);
}

async function changesResults(flag: Flag, isOn: boolean, next: NextConnection): Promise<boolean> {
  const declared = isSetting(flag) ? next.settings.get(flag) : undefined;
  if (isSetting(flag) && flag !== 'case_sensitive_like' && !next.mayWrite) return false;
  if (flag !== 'foreign_keys') return isOn !== (declared ?? flag === 'short_column_names');
  // A tool whose URL has turned foreign keys off still ends its migration with an ON.
  if (declared === false || isOn === (declared ?? (await next.enforcesForeignKeys()))) return false;
  if (isOn) return true;
  // Keys without an action can only make later statements fail. An empty volume has yet to get its keys.
  const keys = (await next.query(foreignKeysQuery())).map(foreignKeyOf);
  if (keys.some(({ onDelete, onUpdate }) => changesChildren(onDelete) || changesChildren(onUpdate)))
    return true;
  return (
    (await next.query("SELECT 1 FROM main.sqlite_schema WHERE name NOT GLOB 'sqlite_*' LIMIT 1")).length === 0
  );
}

async function exists(name: string, { query }: NextConnection): Promise<boolean> {
  const isNamed = `name = '${name.replaceAll("'", "''")}' COLLATE NOCASE`;
  return (
    (await query(`SELECT 1 FROM main.sqlite_schema WHERE type IN ('table', 'view') AND ${isNamed}`)).length >
    0
  );
}
