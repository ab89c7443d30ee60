/**
 * Records why a SQLite call failed when SQLite itself has only a code: a storage error, a denied permission
 * or an interrupt. The reason is recorded during the call and replaces SQLite's message.
 */
import type { TidemarkError } from '../../../../src/base/errors.ts';
import { sizeText } from '../../../../src/base/limits.ts';
import type { SqlFailure, SqlRole } from '../../api.ts';
import { CODE_IO, CODE_NO_MEMORY, failure, noMemory } from '../sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { Vfs } from '../vfs/vfs.ts';
import { type Denial, roleFailure } from './policy.ts';
import type { HandleHooks } from './hooks.ts';

const CODE_READONLY = 8;
const CODE_INTERRUPT = 9;
const CODE_FULL = 13;
const CODE_TOO_BIG = 18;
const CODE_AUTH = 23;
const SCHEMA_BY_HAND = /^table sqlite_(?:master|schema) may not be modified$/;
const INSTEAD_OF_BY_HAND =
  'Change the schema with CREATE, ALTER and DROP. To load a database whose schema was edited directly, use `tidemark import`.';

interface ReasonsEnvironment {
  readonly lib: SqliteLibrary;
  readonly vfs: Vfs;
  readonly features: readonly HandleHooks[];
}

export class FailureReasons {
  readonly #lib: SqliteLibrary;
  readonly #vfs: Vfs;
  readonly #features: readonly HandleHooks[];
  /** The error message for refused writes, or null to use SQLite's. */
  readonly #readonlyReason: string | null;
  readonly #maxRowBytes: number;
  readonly #role: SqlRole;
  storage: TidemarkError | null = null;
  denial: Omit<Denial, 'kind'> | null = null;
  stop: SqlFailure | null = null;
  inFunction: SqlFailure | null = null;

  constructor(
    { lib, vfs, features }: ReasonsEnvironment,
    readonlyReason: string | null,
    maxRowBytes: number,
    role: SqlRole,
  ) {
    this.#lib = lib;
    this.#vfs = vfs;
    this.#features = features;
    this.#role = role;
    this.#readonlyReason = readonlyReason;
    this.#maxRowBytes = maxRowBytes;
  }

  /** Clears the recorded reasons. Call it before each SQLite call. */
  clear(): void {
    this.storage = null;
    this.#vfs.plainFailure = null;
    this.denial = null;
    this.stop = null;
    this.inFunction = null;
  }

  /** Returns the error of a failed call. `stop` supplies the reason for an interrupt if none was recorded. */
  failureOf(database: Pointer, stop: () => SqlFailure | null): SqlFailure {
    const { c } = this.#lib;
    const extended = c.sqlite3_extended_errcode(database);
    const base = extended & 0xff;
    const code = this.#lib.codeName(base);
    const extendedCode = extended === base ? {} : { extendedCode: this.#lib.codeName(extended) };
    if (base === CODE_INTERRUPT) return this.stop ?? stop() ?? failure(code, 'interrupted');
    const cause = this.storage ?? (base === CODE_FULL || base === CODE_IO ? this.#vfs.plainFailure : null);
    if (cause !== null) {
      const ours = cause.code === 'TOO_LARGE' ? code : cause.code;
      return failure(ours, cause.message, { extendedCode: this.#lib.codeName(extended) });
    }
    if (this.inFunction !== null) return this.inFunction;
    if (base === CODE_AUTH && this.denial !== null) {
      const { reason, nextStep } = this.denial;
      return failure(code, reason, nextStep === undefined ? {} : { nextStep });
    }
    if (base === CODE_NO_MEMORY) return noMemory(this.#lib);
    if (base === CODE_TOO_BIG) return tooBig('a text, blob or row', this.#maxRowBytes);
    if (base === CODE_READONLY && this.#readonlyReason !== null) {
      return failure(code, this.#readonlyReason, extendedCode);
    }
    if (base === CODE_READONLY && this.#role === 'read') return roleFailure('write', this.#role);
    const offset = c.sqlite3_error_offset(database);
    const message = this.#lib.string(c.sqlite3_errmsg(database)) ?? code;
    const advice = this.#adviceFor(message);
    return failure(code, message, {
      ...(advice === null ? {} : { nextStep: advice }),
      ...extendedCode,
      ...(offset >= 0 ? { offset } : {}),
      ...(SCHEMA_BY_HAND.test(message) ? { nextStep: INSTEAD_OF_BY_HAND } : {}),
    });
  }

  #adviceFor(message: string): string | null {
    for (const feature of this.#features) {
      const advice = feature.adviceFor?.(message, this.#lib) ?? null;
      if (advice !== null) return advice;
    }
    return null;
  }
}

export function tooBig(what: string, limitBytes: number): SqlFailure {
  return failure('SQLITE_TOOBIG', `${what} exceeds the limit of ${sizeText(limitBytes)}`, {
    nextStep: 'send large values as arguments, and very large ones in parts',
  });
}
