/**
 * Protects child rows from a rebuild whose `PRAGMA foreign_keys = OFF` was lost or refused: after such a PRAGMA and a
 * CREATE TABLE, a DROP TABLE that would change them fails.
 *
 * Invariant: the lost PRAGMA is never applied to a stream, because the stream may be another client's.
 */
import { createHash } from 'node:crypto';
import { type ForeignKey, foreignKeyOf, foreignKeysQuery } from '../engine/sql/foreign-keys.ts';
import { foldName, quoted } from '../engine/sql/names.ts';
import { hasKeyword, keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { firstWords, verbOf } from '../engine/sql/words.ts';
import { enforcesForeignKeys, type OwnQuery } from './own-query.ts';
import type { SettingStatement } from './pragma-settings.ts';

/** Long enough to copy a large table between the PRAGMA and the DROP TABLE. */
const REMEMBER_MS = 10 * 60_000;
/** Beyond this many lost PRAGMAs, the oldest is forgotten. */
export const MAX_LOST_SETTINGS = 10_000;
const ACTION = /^(?:CASCADE|SET)/;

export type RebuildStep = 'off' | 'on' | 'create' | 'copy' | 'alter' | 'drop' | 'write';
type Stage = 'none' | 'unused' | 'used' | 'created' | 'restarted' | 'copied';
/** The lost PRAGMAs by client, oldest first. */
export type LostSettings = Map<string, { readonly stage: Stage; readonly untilMs: number }>;

/** A script that drops and creates all tables may run again, so another OFF starts over unless rows are copied. */
const NEXT: Readonly<Record<Stage, Partial<Record<RebuildStep, Stage>>>> = {
  none: { off: 'unused' },
  unused: { on: 'none', create: 'created', copy: 'used', alter: 'used', drop: 'used', write: 'used' },
  used: { on: 'none', create: 'created' },
  created: { on: 'none', off: 'restarted', copy: 'copied' },
  restarted: { on: 'none', create: 'created', copy: 'copied' },
  copied: { on: 'none' },
};
const next = (stage: Stage, step: RebuildStep): Stage => NEXT[stage][step] ?? stage;

export class RebuildGuard {
  readonly #lost: LostSettings;
  readonly #key: string;

  /** `key` is all that is known of the client. Other clients may have the same. */
  constructor(lost: LostSettings, key: string) {
    this.#lost = lost;
    this.#key = key;
  }

  get stage(): Stage {
    const loss = this.#lost.size === 0 ? undefined : this.#lost.get(this.#key);
    return loss !== undefined && Date.now() < loss.untilMs ? loss.stage : 'none';
  }

  /** Returns false if the steps need neither a check nor a note. */
  isConcernedBy(steps: readonly RebuildStep[]): boolean {
    return steps.some((step) => (step !== 'write' && step !== 'copy') || step in NEXT[this.stage]);
  }

  note(steps: readonly RebuildStep[]): void {
    const untilMs = steps.includes('off') ? Date.now() + REMEMBER_MS : this.#lost.get(this.#key)?.untilMs;
    this.#set(steps.reduce(next, this.stage), untilMs ?? 0);
  }

  /** Runs `work` on the stage that the volume's primary holds for all compute nodes (volume-notes.ts), if it has one. */
  async shared<T>(query: OwnQuery, work: () => Promise<T>): Promise<T> {
    const pragma = `PRAGMA tidemark_note = '${createHash('sha256').update(this.#key).digest('hex')}`;
    const [stage = '', untilMs] = String((await query(`${pragma}'`))[0]?.[0]).split(':');
    if (Object.hasOwn(NEXT, stage)) this.#set(stage as Stage, Number(untilMs));
    const text = (): string => `${this.stage}:${this.#lost.get(this.#key)?.untilMs ?? 0}`;
    const before = text();
    const result = await work();
    if (text() !== before) await query(`${pragma} ${text()}'`);
    return result;
  }

  /** Describes the harm that the statements would do before they set `foreign_keys` themselves, or returns null. */
  async harmOf(statements: readonly SettingStatement[], query: OwnQuery): Promise<string | null> {
    let { stage } = this;
    if (stage === 'none') return null;
    const steps = statements.map(rebuildSteps);
    const dropped = statements.map(({ sql }, i) => (steps[i]?.[0] === 'drop' ? nameAt(sql, -1) : null));
    // Statements that copy no rows give up those of the tables that they drop.
    const discarded = steps.flat().includes('copy') ? [] : dropped;
    const formerNames = new Map<string, string>();
    const former = (name: string): string => formerNames.get(name) ?? name;
    let keys: readonly ForeignKey[] | null = null;
    for (const [i, { sql, sets }] of statements.entries()) {
      if (sets?.[0] === 'foreign_keys') break;
      stage = (steps[i] ?? []).reduce(next, stage);
      if (steps[i]?.[0] === 'alter' && keywordOf(tokensOf(sql).at(-3)) === 'RENAME')
        formerNames.set(nameAt(sql, -1), former(nameAt(sql, -4)));
      const table = dropped[i];
      if (table == null || (stage !== 'created' && stage !== 'copied')) continue;
      keys ??= await keysWithActions(query);
      for (const { parent, child, from, onDelete } of keys) {
        if (foldName(parent) !== former(table) || !ACTION.test(onDelete)) continue;
        if (discarded.includes(foldName(child))) continue;
        const refers = from.map((column) => `${quoted(column)} IS NOT NULL`).join(' AND ');
        const rows = await query(`SELECT 1 FROM main.${quoted(child)} WHERE ${refers} LIMIT 1`);
        if (rows.length > 0) return `dropping '${parent}' would delete or change rows of '${child}'`;
      }
    }
    return null;
  }

  #set(stage: Stage, untilMs: number): void {
    if (stage === 'none') this.#lost.delete(this.#key);
    else this.#lost.set(this.#key, { stage, untilMs });
  }
}

export function rebuildSteps({ sql, sets }: SettingStatement): readonly RebuildStep[] {
  if (sets?.[0] === 'foreign_keys') return [sets[1] ? 'on' : 'off'];
  const head = firstWords(sql, 3).join(' ');
  if (/^(?:DROP|ALTER) TABLE/.test(head)) return [head.startsWith('DROP') ? 'drop' : 'alter'];
  if (/^(?:SELECT|PRAGMA)$/.test(verbOf(sql) ?? '')) return [];
  const write = /select/i.test(sql) && hasKeyword(sql, 'SELECT') ? 'copy' : 'write';
  if (/^CREATE (?:TEMP\w* )?TABLE/.test(head)) return ['create', write];
  return [head.startsWith('CREATE') ? 'write' : write];
}

/** Returns the keys through which the connection changes child rows. Other keys only cause errors. */
export async function keysWithActions(query: OwnQuery): Promise<readonly ForeignKey[]> {
  const keys = (await enforcesForeignKeys(query)) ? (await query(foreignKeysQuery())).map(foreignKeyOf) : [];
  return keys.filter(({ onDelete, onUpdate }) => ACTION.test(onDelete) || ACTION.test(onUpdate));
}

function nameAt(sql: string, index: number): string {
  return foldName(tokensOf(sql).at(index)?.text ?? '');
}
