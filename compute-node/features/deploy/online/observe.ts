/** Asks SQLite's authorizer and EXPLAIN what a statement would read, write and call, without running it. */
import { isVolatile, RANDOM_FUNCTIONS } from '../../diff/volatile.ts';
import { callsIn } from '../../../engine/sql/calls.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import {
  raisesIn,
  tokensIn,
  type TriggerDefinition,
  triggerOf,
} from '../../../engine/sql/trigger-definition.ts';
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import { type Access, type EmptyCopy, idOf } from './empty-copy.ts';
import { hasWindow, type SqlTokens } from '../../../engine/sql/row-statements.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { inputsOf, type PlacedStatement, type TracedTable } from './traced-table.ts';
import { columnValue } from './values.ts';

export interface Observation {
  readonly statement: PlacedStatement;
  readonly tokens: SqlTokens;
  /** The tables whose rows the statement itself reads. */
  readonly scanned: readonly TracedTable[];
  /** Includes the tables that its triggers read. */
  readonly read: readonly TracedTable[];
  /** Includes the writes of triggers and of the actions of foreign keys. */
  readonly writes: readonly (Access & { readonly target: TracedTable })[];
  /** Blue's tables on which anything that it reads or writes depends. */
  readonly inputs: readonly string[];
  /** Says what it uses besides the rows of tables, to continue "the statement …", or is null. */
  readonly hiddenInput: string | null;
  /** The first trigger that it fires and that does more than maintain an index, or null. */
  readonly trigger: string | null;
  /** Includes window functions, some of which compile to no aggregate. */
  readonly aggregates: boolean;
  /** False if no value can make its expressions fail. */
  readonly mayFail: boolean;
  readonly readsView: boolean;
  /** True if any part of it depends on random numbers or the clock. */
  readonly isVolatile: boolean;
}

const DETERMINISTIC = 0x800;
const IMPURE_FUNCTIONS = `SELECT name FROM pragma_function_list WHERE type = 's' AND name NOT GLOB 'current_*'
  GROUP BY name HAVING NOT max(flags & ${DETERMINISTIC})`;
const FALLIBLE_OPCODES = /^(?:Function|PureFunc|VOpen|MustBeInt|Concat)$/;
const SAFE_CALLS = /^(?:count|min|max)$/;
const OF_EARLIER_WRITES = ['changes', 'total_changes', 'last_insert_rowid'];
const DEFINITIONS = `SELECT type, name, sql FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema)
  WHERE type IN ('trigger', 'view')`;
/** What these return depends only on their arguments and the schema. */
const CONSTANT_TABLES =
  /^(?:sqlite_(?:temp_)?(?:master|schema)|jsonb?_(?:each|tree)|generate_series|pragma_(?:table|index)_(?:x?info|list))$/;

export class StatementObserver {
  readonly #copy: EmptyCopy;
  readonly #tables: ReadonlyMap<string, TracedTable>;
  readonly #impure: readonly string[];
  readonly #ofBlue: readonly string[];
  readonly #withCounters: readonly string[];
  /** The inputs of all statements so far. */
  readonly #earlierInputs = new Set<string>();

  /** `tables` are the copy's current tables by their ids. They must still be blue's. */
  constructor(copy: EmptyCopy, tables: ReadonlyMap<string, TracedTable>) {
    this.#copy = copy;
    this.#tables = tables;
    const impure = copy.queryRows(IMPURE_FUNCTIONS).map(String);
    this.#impure = impure.filter((name) => !RANDOM_FUNCTIONS.includes(name));
    this.#ofBlue = inputsOf([...tables.values()]);
    this.#withCounters = this.#counted();
  }

  observe(statement: PlacedStatement, tokens: SqlTokens): Observation {
    const program = this.#copy.programOf(statement.sql);
    const accesses = this.#copy.accessesOf(statement.sql);
    const definitions = this.#copy.queryRows(DEFINITIONS).map((row) => row.map(String));
    const used = definitions.filter(([, name]) => accesses.some(({ through }) => through === name));
    const triggers = used.filter(([type]) => type === 'trigger');
    const texts = [tokens, ...used.map(([, , sql = '']) => tokensOf(sql))];
    const reads = accesses.filter(({ kind }) => kind === 'read');
    const writes = accesses.flatMap((access) => {
      const target = this.#tables.get(access.table);
      return target === undefined || access.kind === 'read' ? [] : [{ ...access, target }];
    });
    // A program does not say which virtual table it opens, and the authorizer misses a join by USING.
    const names = texts.flat().map(({ text }) => text.toLowerCase());
    const virtual = [...this.#tables.values()].filter(
      ({ isVirtual, name }) => isVirtual && names.includes(name.toLowerCase()),
    );
    const scannedBy = (part: typeof program): readonly TracedTable[] => [
      ...part.flatMap(({ table }) => this.#tables.get(table ?? '') ?? []),
      ...(part.some(({ opcode }) => opcode === 'VOpen') ? virtual : []),
    ];
    const own = program.filter(({ isInTrigger }) => !isInTrigger);
    const [scanned, read] = [scannedBy(own), scannedBy(program)];
    const targets = [...new Set(writes.map(({ target }) => target))];
    const others = [
      ...accesses.map(({ table }) => table),
      ...program.flatMap(({ table }) => (table === null || table.endsWith('.sqlite_sequence') ? [] : table)),
    ]
      .filter((id) => id !== '' && !this.#tables.has(id))
      .map((id) => id.slice(id.indexOf('.') + 1))
      .filter((name) => !this.#tables.has(idOf('temp', name)))
      .filter((name) => !definitions.some(([type, view]) => type === 'view' && view?.toLowerCase() === name));
    const hidden = this.#hiddenInput(
      [...texts, ...targets.map(({ sql }) => tokensOf(sql))],
      [
        ...others,
        ...names.filter((name) => name === 'sqlite_sequence'),
        ...scanned.filter(showsOtherTables).map(({ name }) => name),
      ],
    );
    const inputs = [...new Set([...inputsOf([...read, ...targets]), ...(hidden?.inputs ?? [])])];
    for (const input of inputs) this.#earlierInputs.add(input);
    const isIndex = (name: string | null): boolean =>
      this.#tables.get(idOf('main', name ?? ''))?.isVirtual === true;
    return {
      ...{ statement, tokens, scanned, read, writes, hiddenInput: hidden?.reason ?? null },
      inputs,
      trigger: triggers.find(([, , sql = '']) => !onlyWrites(triggerOf(sql), isIndex))?.[1] ?? null,
      readsView: definitions.some(
        ([type, name = '']) => type === 'view' && names.includes(name.toLowerCase()),
      ),
      aggregates: hasWindow(tokens) || own.some(({ opcode }) => /^(?:Agg|Count$)/.test(opcode)),
      mayFail:
        program.some(({ opcode }) => FALLIBLE_OPCODES.test(opcode)) ||
        texts.some((text) => [...callsIn(text).functions.values()].some((name) => !SAFE_CALLS.test(name))),
      isVolatile:
        texts.some(isVolatile) ||
        reads.some(({ table, column }) => {
          const traced = this.#tables.get(table);
          return traced !== undefined && columnValue(traced, column)?.isVolatile;
        }),
    };
  }

  /** `tables` are the names of what the statement uses besides the tables whose rows are traced. */
  #hiddenInput(
    texts: readonly SqlTokens[],
    tables: readonly string[],
  ): { readonly reason: string; readonly inputs: readonly string[] } | null {
    const calls = texts.flatMap((tokens) => [...callsIn(tokens).functions.values()]);
    const impure = calls.filter((name) => this.#impure.includes(name));
    const found = [
      ...impure.map((name) => ({
        reason: `calls ${name}()`,
        inputs: OF_EARLIER_WRITES.includes(name) ? [...this.#earlierInputs] : this.#ofBlue,
      })),
      ...tables
        .filter((name) => !CONSTANT_TABLES.test(name))
        .map((name) => ({
          reason: `uses ${name}`,
          inputs: name === 'sqlite_sequence' ? [...this.#withCounters, ...this.#counted()] : this.#ofBlue,
        })),
    ];
    return found[0] === undefined ? null : { ...found[0], inputs: found.flatMap(({ inputs }) => inputs) };
  }

  #counted(): readonly string[] {
    return inputsOf([...this.#tables.values()].filter(({ sql }) => definitionOf(sql).isAutoincrement));
  }
}

function onlyWrites(trigger: TriggerDefinition, isAllowed: (table: string | null) => boolean): boolean {
  return (
    raisesIn(tokensIn(trigger)).length === 0 && trigger.statements.every(({ written }) => isAllowed(written))
  );
}

function showsOtherTables({ isVirtual, sql }: TracedTable): boolean {
  if (!isVirtual) return false;
  const { module, options } = virtualTableOf(sql);
  return !/^(?:fts5|rtree\w*)$/.test(module) || Boolean(options.content);
}
