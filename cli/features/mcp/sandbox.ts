/**
 * Decides what an agent's SQL may reach, and creates the clones that it may write to.
 *
 * Invariants
 * 1. SQL runs only on a connection that the compute node has limited to one role on one volume. The text of a
 *    statement decides nothing.
 * 2. A connection that writes has the role `schema`. It cannot clone, snapshot, backtrack or drop a volume.
 * 3. Unless the user has allowed writes to a name, a write reaches only a volume that has the id of a clone
 *    that this process created, and that still expires.
 */
import { randomBytes } from 'node:crypto';
import { AdminClient } from '../../../client/remote/admin.ts';
import { HranaSqlClient } from '../../../client/remote/hrana-client.ts';
import { checkVolume, type Target } from '../../../client/remote/target.ts';
import { TimelinesClient } from '../../../client/remote/timelines.ts';
import { query } from '../../../compute-node/sql-client/sql-client.ts';
import type { Clone, VolumeNode } from '../../../compute-node/timelines/api.ts';
import { matchesVolume, type Role } from '../../../src/access/roles.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';

export interface SandboxOptions {
  /** Its volume is the default of the tools, and may have a label that says where to read it. */
  readonly target: Target;
  /** The names and patterns of the volumes that may be written to, besides the own clones. */
  readonly allowWrites: readonly string[];
  readonly cloneLifetimeMs: number;
  readonly clonePrefix: string;
}

/** Runs work on a connection of its own, which is closed afterwards. */
type Work<T> = (client: HranaSqlClient) => Promise<T>;

/** Each clone retains history in its parent, so an agent in a loop must not create them without end. */
export const MAX_CLONES = 20;
/**
 * A connection normally follows a name to its next volume. One with a temporary table fails instead
 * (docs/operation/availability.md#session-state).
 */
const PIN = 'CREATE TEMP TABLE tidemark_mcp_pin (unused)';
const REQUIRE_PIN = 'SELECT * FROM temp.tidemark_mcp_pin';

export class Sandbox {
  readonly defaultVolume: string;
  readonly #options: SandboxOptions;
  readonly #clones = new Map<string, VolumeId>();
  #lastCreation: Promise<unknown> = Promise.resolve();

  constructor(options: SandboxOptions) {
    this.#options = options;
    this.defaultVolume = options.target.volume.replace(/~.*/s, '');
  }

  admin(signal: AbortSignal): AdminClient {
    return new AdminClient(this.#options.target, signal);
  }

  async volumes(signal: AbortSignal): Promise<readonly VolumeNode[]> {
    return (await this.admin(signal).call('GET /-/tree')).volumes;
  }

  isWritable(node: VolumeNode): boolean {
    return this.#isAllowed(node.name) || this.#isOwn(node);
  }

  /**
   * Creates one clone at a time, so that concurrent calls cannot exceed the limit. A creation outlives an aborted
   * call, so that its clone is still counted.
   */
  createClone(volume: string, at: string | undefined, signal: AbortSignal): Promise<Clone> {
    const creation = this.#lastCreation.then(() => this.#createClone(volume, at, signal));
    this.#lastCreation = creation.catch(() => undefined);
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      creation.then(resolve, reject);
    });
  }

  read<T>(volume: string, at: string | undefined, signal: AbortSignal, work: Work<T>): Promise<T> {
    checkVolume(volume);
    const place = volume === this.defaultVolume ? this.#options.target.volume : volume;
    return this.#connected(at === undefined ? place : `${place}@${at}`, 'read', signal, work);
  }

  /**
   * `work` must run one batch that begins with the statement `guard`. That statement fails if the client has
   * reconnected since the volume was identified.
   */
  write<T>(
    volume: string,
    signal: AbortSignal,
    work: (client: HranaSqlClient, guard: string) => Promise<T>,
  ): Promise<T> {
    checkVolume(volume);
    const isAllowed = this.#isAllowed(volume);
    if (!isAllowed && !this.#clones.has(volume))
      throw refusal(volume, 'is not a clone that this server created');
    return this.#connected(volume, 'schema', signal, async (client) => {
      // The pin comes first. Otherwise the name could pass to another volume right after the check.
      await query(client, PIN);
      if (
        !isAllowed &&
        !(await this.volumes(signal)).some((node) => node.name === volume && this.#isOwn(node))
      )
        throw refusal(volume, 'is no longer the expiring clone that this server created');
      signal.throwIfAborted();
      return work(client, REQUIRE_PIN);
    });
  }

  #isAllowed(name: string): boolean {
    return this.#options.allowWrites.some((pattern) => matchesVolume(pattern, name));
  }

  #isOwn({ name, volume, expiresAtMicros }: VolumeNode): boolean {
    return this.#clones.get(name) === volume && expiresAtMicros !== undefined;
  }

  async #createClone(volume: string, at: string | undefined, signal: AbortSignal): Promise<Clone> {
    const { target, cloneLifetimeMs, clonePrefix } = this.#options;
    // This refuses a server that cannot limit the role, at which the clone would be of no use.
    await this.read(volume, at, signal, async () => undefined);
    if (
      this.#clones.size >= MAX_CLONES &&
      (await this.volumes(signal)).filter((node) => this.#isOwn(node)).length >= MAX_CLONES
    ) {
      throw new TidemarkError('OVERLOADED', `this server already has ${MAX_CLONES} clones`, {
        nextStep: 'Use one of them, or wait until one expires. list_volumes shows them.',
      });
    }
    const name = cloneName(clonePrefix);
    const source = at === undefined ? volume : `${volume}@${at}`;
    const clone = await new TimelinesClient(target).clone(source, name, cloneLifetimeMs, 'scratch');
    this.#clones.set(name, clone.volume);
    return clone;
  }

  async #connected<T>(volume: string, maxRole: Role, signal: AbortSignal, work: Work<T>): Promise<T> {
    using client = closing(
      await HranaSqlClient.open({ ...this.#options.target, volume }, { maxRole, signal }),
    );
    return await work(client);
  }
}

export function cloneName(prefix: string): string {
  return prefix + randomBytes(5).toString('hex');
}

function refusal(volume: string, why: string): TidemarkError {
  return badRequest(`volume '${volume}' ${why}, so nothing was run`, {
    nextStep: 'Call create_clone, and write to the clone. Only the user can allow more, with --allow-writes.',
  });
}
