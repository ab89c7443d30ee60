/**
 * Refuses a call that only sets up its connection, if that connection ends with the call. `@libsql/client` opens a
 * connection for each call, so a program that was written for a file would continue without the setting: after
 * `PRAGMA foreign_keys = OFF`, its `DROP TABLE` would delete child rows.
 *
 * The call is accepted where the loss cannot change rows, or shows as an error. An enforced key without an action,
 * a CHECK constraint and a missing temporary table only cause errors.
 */
import { keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { DATA_VERB, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';
import { pragmaText, type Setting, type Settings, withSettings } from './pragma-settings.ts';
import type { SessionStream } from './session-stream.ts';
import type { StreamSettings } from './stream-settings.ts';

export interface LoneCall {
  readonly settings: Settings;
  readonly temporaries: readonly Temporary[];
  /** True if the call turns foreign keys off at any point, as `migrate([])` does before it turns them on. */
  readonly disablesForeignKeys: boolean;
}

interface Temporary {
  readonly type: string;
  readonly name: string;
}

/** A loss is harmful if `evidence` returns a row, whose value completes the description of the harm. */
interface Loss {
  readonly what: string;
  readonly evidence: string;
  readonly harm: (found: string) => string;
  readonly nextStep?: string;
}

const IN_ONE_CALL = 'send it in one call with the statements that need it, as in executeMultiple() or exec()';
const ALWAYS = "SELECT ''";
/** The setting matters to a trigger that REPLACE fires, and to one that writes to a table with triggers. */
const RECURSIVE_TRIGGER = `
  SELECT a.name FROM sqlite_schema AS a, sqlite_schema AS b
   WHERE a.type = 'trigger' AND b.type = 'trigger'
     AND (a.sql LIKE '%DELETE%BEGIN%' OR a.sql LIKE '%BEGIN%' || b.tbl_name || '%')`;

/** Returns what the scripts set up, or null if they set up nothing, or also do something else. */
export function loneCallOf(scripts: readonly string[]): LoneCall | null {
  if (!scripts.every(maySetUp)) return null;
  const settings = new Map<Setting, boolean>();
  const temporaries: Temporary[] = [];
  let disablesForeignKeys = false;
  for (const { sql, sets } of withSettings(scripts)) {
    if (!maySetUp(sql)) return null;
    if (sets !== null) settings.set(...sets);
    else if (createsTemporary(sql)) temporaries.push(temporaryOf(sql));
    disablesForeignKeys ||= settings.get('foreign_keys') === false;
  }
  return settings.size + temporaries.length === 0 ? null : { settings, temporaries, disablesForeignKeys };
}

/** Returns true if the scripts only set up their connection, and leave foreign keys off. */
export function onlyDisablesForeignKeys(scripts: readonly string[]): boolean {
  return loneCallOf(scripts)?.settings.get('foreign_keys') === false;
}

/** Returns the refusal of the call, or null if it is harmless. It queues its queries at once, on a new stream. */
export async function loneCallRefusal(
  stream: SessionStream,
  call: LoneCall,
  client: StreamSettings | null = stream.settings,
): Promise<SessionError | null> {
  const losses = [
    ...[...call.settings].flatMap(([name, isOn]) => lossOfSetting(name, isOn, client, call) ?? []),
    ...call.temporaries.map(lossOfTemporary),
  ];
  const results = await Promise.all(losses.map(({ evidence }) => stream.query(`${evidence} LIMIT 1`)));
  for (const [i, { what, harm, nextStep = IN_ONE_CALL }] of losses.entries()) {
    const found = results[i]?.[0]?.[0];
    if (found === undefined) continue;
    const message = `${what} would end with this call, so later statements ${harm(String(found))}`;
    return new SessionError('BAD_REQUEST', message, nextStep);
  }
  return null;
}

/** Throws if the scripts, which are all that a new stream will run, are such a call. */
export async function refuseLoneCall(stream: SessionStream, scripts: readonly string[]): Promise<void> {
  const call = loneCallOf(scripts);
  const refusal = call === null ? null : await loneCallRefusal(stream, call);
  if (refusal !== null) throw refusal;
}

function lossOfSetting(
  name: Setting,
  isOn: boolean,
  client: StreamSettings | null,
  call: LoneCall,
): Loss | null {
  const what = pragmaText(name, isOn);
  if (name === 'case_sensitive_like' && isOn)
    return {
      what,
      evidence: ALWAYS,
      harm: () => 'would ignore case in LIKE',
      nextStep: `use GLOB, or ${IN_ONE_CALL}`,
    };
  if (client?.mayWrite === false) return null;
  if (name === 'foreign_keys' && !isOn) {
    return {
      what,
      evidence: tableWithAction(true),
      harm: (table) => `could delete or change rows of '${table}' through its foreign key`,
      nextStep: `${IN_ONE_CALL}, or use migrate() or \`tidemark migrate\``,
    };
  }
  if (!isOn) return null;
  switch (name) {
    case 'foreign_keys':
      // Tools end a migration with this PRAGMA, whatever the value was before it.
      if (call.disablesForeignKeys || client?.isLost(name) === true) return null;
      return {
        what,
        evidence: tableWithAction(false),
        harm: (table) => `would not run the actions of the foreign key of '${table}'`,
        nextStep: 'run `tidemark volumes set NAME --foreign-keys on`, or leave the PRAGMA out',
      };
    case 'query_only':
      return {
        what,
        evidence: ALWAYS,
        harm: () => 'could write',
        nextStep: "use a token with the role 'read', or batch(…, 'read')",
      };
    case 'recursive_triggers':
      return { what, evidence: RECURSIVE_TRIGGER, harm: (trigger) => `could skip the trigger '${trigger}'` };
    default:
      return null;
  }
}

function lossOfTemporary({ type, name }: Temporary): Loss {
  const what = `the temporary ${type} '${name}'`;
  if (type === 'trigger') return { what, evidence: ALWAYS, harm: () => 'would not fire it' };
  return {
    what,
    evidence: `SELECT type FROM pragma_table_list('${name.replaceAll("'", "''")}')`,
    harm: (found) => `would use the permanent ${found} of that name`,
  };
}

function tableWithAction(isEnforced: boolean): string {
  return `
  SELECT t.name FROM pragma_foreign_keys AS setting, sqlite_schema AS t, pragma_foreign_key_list(t.name) AS k
   WHERE setting.foreign_keys = ${Number(isEnforced)} AND t.type = 'table'
     AND (k.on_delete NOT IN ('NO ACTION', 'RESTRICT') OR k.on_update NOT IN ('NO ACTION', 'RESTRICT'))`;
}

/** `batch()` wraps its statements in a transaction. */
function maySetUp(sql: string): boolean {
  if (DATA_VERB.test(sql)) return false;
  const [first] = firstWords(sql, 1);
  return (
    first === 'PRAGMA' || (first === 'CREATE' ? createsTemporary(sql) : transactionEffect(sql) !== 'other')
  );
}

function createsTemporary(sql: string): boolean {
  return /^CREATE TEMP(?:ORARY)?$/.test(firstWords(sql, 2).join(' '));
}

function temporaryOf(sql: string): Temporary {
  const tokens = tokensOf(sql);
  const name = tokens[keywordOf(tokens[3]) === 'IF' ? 6 : 3];
  return { type: keywordOf(tokens[2]).toLowerCase(), name: name?.text ?? '' };
}
