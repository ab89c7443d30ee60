/** The settings of a global volume. Views carry them, and a secondary region stores those of the primary region. */
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { areSameSettings, type SqlSettings, sqlSettingsOf } from '../../../../src/register/settings.ts';
import type { GlobalContext } from './context.ts';

/** How long the settings are cached for views. */
const MAX_AGE_MS = 1_000;

export class ReplicatedSettings {
  readonly #context: GlobalContext;
  readonly #name: string;
  readonly #volume: VolumeId;
  #cached: { readonly value: SqlSettings; readonly atMs: number } | null = null;

  constructor(context: GlobalContext, name: string, volume: VolumeId) {
    this.#context = context;
    this.#name = name;
    this.#volume = volume;
  }

  async read(maxAgeMs = MAX_AGE_MS): Promise<SqlSettings> {
    const { clock, directory } = this.#context;
    const atMs = clock.now().monotonicMs;
    if (this.#cached === null || atMs - this.#cached.atMs >= maxAgeMs)
      this.#cached = { value: sqlSettingsOf(await directory.settings.read(this.#volume)), atMs };
    return this.#cached.value;
  }

  areEqualTo(settings: SqlSettings): boolean {
    return this.#cached !== null && areSameSettings(this.#cached.value, settings);
  }

  async store(value: SqlSettings): Promise<void> {
    const context = this.#context;
    await this.read();
    if (this.areEqualTo(value)) return;
    await context.directory.settings.change(this.#volume, value);
    await context.followSettings(this.#name);
    for (const listener of context.listeners) listener.onChanged?.(this.#name);
    this.#cached = { value, atMs: context.clock.now().monotonicMs };
  }
}
