/**
 * Loads the keys that verify tokens: from a file, which is read again when it changes, or from a URL that
 * publishes a key set. If the source is unreadable or malformed, the previous keys stay valid, and a warning is
 * logged. If the source was emptied, all keys are removed, so no signed token is accepted.
 */
import { readFile, stat } from 'node:fs/promises';
import type { Logger } from '../../../src/adapters/logger.ts';
import { badRequest, type TidemarkError } from '../../../src/base/errors.ts';
import { isKeySetText, NoKeys, parseTokenKeys, type TokenKey } from './token-keys.ts';

/** How often a key file is polled. File watching misses changes on mounted folders and swapped symlinks. */
const LOOK_MS = 1_000;
const FETCH_EVERY_MS = 5 * 60_000;
/** A token with an unknown key triggers a fetch, because the key may be new, but at most this often. */
const FETCH_AGAIN_AFTER_MS = 10_000;
const FETCH_TIMEOUT_MS = 5_000;

export function isKeyUrl(place: string): boolean {
  return /^https?:\/\//i.test(place);
}

/** Whether `--auth-keys` names a JSON Web Key Set. False for a file that cannot be read. */
export async function isKeySet(place: string): Promise<boolean> {
  return isKeyUrl(place) || isKeySetText(await readFile(place, 'utf8').catch(() => ''));
}

export class KeySource {
  readonly #place: string;
  readonly #logger: Logger;
  readonly #isFetched: boolean;
  #keys: readonly TokenKey[] = [];
  #version = 0;
  #seen = '';
  #triedAtMs = Number.NEGATIVE_INFINITY;
  #reading: Promise<void> | null = null;
  #timer: NodeJS.Timeout | null = null;
  #problem: string | null = null;
  /** When the file was first found without keys; null if it has some. */
  #emptySinceMs: number | null = null;
  readonly #listeners: (() => void)[] = [];

  /**
   * `place` is a path or an HTTP(S) URL. Rejects with BAD_REQUEST if a file has no keys. A URL may be
   * unreachable at first.
   */
  static async open(place: string, logger: Logger): Promise<KeySource> {
    const source = new KeySource(place, logger);
    if (source.#isFetched) await source.#look();
    else await source.#readFile();
    const everyMs = source.#isFetched ? FETCH_EVERY_MS : LOOK_MS;
    source.#timer = setInterval(() => void source.#look(), everyMs).unref();
    return source;
  }

  private constructor(place: string, logger: Logger) {
    this.#place = place;
    this.#logger = logger;
    this.#isFetched = isKeyUrl(place);
  }

  get keys(): readonly TokenKey[] {
    return this.#keys;
  }

  /** A number that increases whenever the keys are replaced. */
  get version(): number {
    return this.#version;
  }

  get isKeySet(): boolean {
    return this.#isFetched || this.#keys.some(({ isShared }) => isShared);
  }

  /** Why the current keys may be out of date; null if the last read succeeded. */
  get problem(): string | null {
    return this.#problem;
  }

  /** The listener is called right after the keys have changed. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Reloads the keys after none of those of `version` verified a token. Returns true if they have changed. */
  async hasNewer(version: number): Promise<boolean> {
    // A look at the file that is under way may have begun before the key was added.
    if (!this.#isFetched) await this.#reading;
    if (!this.#isFetched || performance.now() - this.#triedAtMs >= FETCH_AGAIN_AFTER_MS) await this.#look();
    else await this.#reading;
    return this.#version !== version;
  }

  close(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  /** Never rejects. */
  #look(): Promise<void> {
    this.#reading ??= (this.#isFetched ? this.#fetch() : this.#readFile())
      .catch((error: unknown) => {
        const kept = this.#keys.length === 0 ? 'no keys are loaded yet' : 'the previous keys remain in use';
        this.#problem = `the token verification keys cannot be read; ${kept}`;
        this.#logger.log('warn', this.#problem, { from: this.#place, error });
      })
      .finally(() => {
        this.#reading = null;
      });
    return this.#reading;
  }

  async #readFile(): Promise<void> {
    let text: string;
    try {
      const { mtimeMs, size, ino } = await stat(this.#place);
      const seen = `${mtimeMs} ${size} ${ino}`;
      if (seen === this.#seen && this.#emptySinceMs === null) return;
      if (seen !== this.#seen) this.#emptySinceMs = null;
      // Mark this version as seen first, so that a problem with it is reported only once.
      this.#seen = seen;
      text = await readFile(this.#place, 'utf8');
    } catch (cause) {
      if (this.#seen === 'missing') return;
      this.#seen = 'missing';
      throw this.#unusable(`the token verification keys cannot be read (${(cause as Error).message})`, cause);
    }
    this.#take(text);
  }

  async #fetch(): Promise<void> {
    this.#triedAtMs = performance.now();
    let text: string;
    try {
      const response = await fetch(this.#place, { signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
      text = await response.text();
      if (!response.ok) throw new Error(`status ${response.status}`);
    } catch (cause) {
      throw this.#unusable(`could not fetch token verification keys from ${this.#place}`, cause);
    }
    if (text !== this.#seen) this.#take(text);
    this.#problem = null;
    this.#seen = text;
  }

  #take(text: string): void {
    try {
      this.#keys = parseTokenKeys(text);
    } catch (error) {
      // From a URL, only a key set without keys removes them all. An empty body is more likely a server fault.
      const isEmptied = error instanceof NoKeys && (this.#isFetched ? isKeySetText(text) : this.#version > 0);
      if (!isEmptied)
        throw this.#unusable(
          `${this.#place} has no token verification keys: ${(error as Error).message}`,
          error,
        );
      if (!isKeySetText(text) && !this.#staysEmpty()) return;
      this.#keys = [];
    }
    this.#emptySinceMs = null;
    this.#problem = null;
    this.#version += 1;
    const { length } = this.#keys;
    this.#logger.log(length === 0 ? 'warn' : 'info', 'loaded token verification keys', {
      from: this.#place,
      keys: length,
    });
    for (const listener of this.#listeners) listener();
  }

  /** A file that is being rewritten in place is empty for a moment, which must not end every connection. */
  #staysEmpty(): boolean {
    this.#emptySinceMs ??= performance.now();
    return performance.now() - this.#emptySinceMs >= LOOK_MS / 2;
  }

  #unusable(message: string, cause: unknown): TidemarkError {
    const { nextStep } = cause as Partial<TidemarkError>;
    return badRequest(message, { cause, ...(nextStep === undefined ? {} : { nextStep }) });
  }
}
