/**
 * The tokens and blocks of a global volume's tenant. Views carry them, and a secondary region stores those of the
 * primary region.
 *
 * Invariants
 * 1. Tokens are marked as global before a view carries them, so no compute node trusts its cache of tenants once
 *    another region can revoke them.
 * 2. A link's first view reads the register, so an offer has every change from before the volume was frozen.
 * 3. A region that becomes writable without the primary region's last state takes a new token identity first. A
 *    process that stalled while it stored an older state cannot undo that.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Tenant, TOKEN_IDENTITY_CHARS, tenantOf } from '../../../../src/register/tenant.ts';
import { KeyedMutex } from '../../../cluster/io/keyed-mutex.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import type { SharedTenant } from './messages.ts';
import type { Tasks } from './tasks.ts';

/** How long views rely on the last read while the cache of tenants is not fresh. */
const MAX_AGE_MS = 1_000;

export class ReplicatedTenant {
  readonly #link: Tasks;
  readonly #log: AdministeredLog;
  readonly #mutex = new KeyedMutex();
  #readAtMs: number | null = null;

  constructor(link: Tasks, log: AdministeredLog) {
    this.#link = link;
    this.#log = log;
  }

  /** With `isLast`, the cache is not used. */
  async read(isLast: boolean): Promise<SharedTenant> {
    const { context, name, nowMs } = this.#link;
    const { tenants } = context.directory;
    if (isLast || this.#readAtMs === null || (nowMs - this.#readAtMs >= MAX_AGE_MS && !tenants.isFresh())) {
      await tenants.read(name);
      this.#readAtMs = nowMs;
    }
    const known = this.#known;
    const isMarked = known.tokens === null || known.tokens.isGlobal === true;
    const { tokens, blockReads, blockWrites, blockReason } = isMarked
      ? known
      : await tenants.change(name, (tenant) => following(tenant, tenant));
    return { tokens, blockReads, blockWrites, blockReason };
  }

  /** Returns true if `store` has nothing to do. */
  has(shared: SharedTenant): boolean {
    return this.#readAtMs !== null && isDeepStrictEqual(following(this.#known, shared), this.#known);
  }

  async store(shared: SharedTenant): Promise<void> {
    const { context, name } = this.#link;
    await this.#mutex.take('', async () => {
      await this.read(true);
      if (this.has(shared)) return;
      const before = this.#known;
      await this.#log.confirmReadable();
      this.#link.requireOpen();
      await context.directory.tenants.change(name, (tenant) =>
        isDeepStrictEqual(tenant, before) ? following(tenant, shared) : null,
      );
    });
  }

  /** Ends all bound tokens in this region, and then runs `becomeWritable` (invariant 3). */
  withNewIdentity(becomeWritable: () => Promise<void>): Promise<void> {
    const { context, name } = this.#link;
    const newTokens = () => ({ identity: context.random.id(TOKEN_IDENTITY_CHARS), generation: 0 });
    const tokens = newTokens();
    return this.#mutex.take('', async () => {
      await this.#log.confirmReadable();
      await context.directory.tenants.change(name, (tenant) => ({ ...tenant, tokens }));
      await becomeWritable();
      // If this process has stalled, another may have followed the primary region again in between.
      await context.directory.tenants.change(name, (tenant) =>
        tenant.tokens?.identity === tokens.identity ? null : { ...tenant, tokens: newTokens() },
      );
    });
  }

  /** Removes the mark once the volume is an ordinary one. A mark that stays only costs reads. */
  async unmark(): Promise<void> {
    if (this.#known.tokens?.isGlobal !== true) return;
    await this.#link.context.directory.tenants.change(this.#link.name, ({ tokens, ...tenant }) => ({
      ...tenant,
      tokens: tokens && { identity: tokens.identity, generation: tokens.generation },
    }));
  }

  get #known(): Tenant {
    return this.#link.context.directory.tenants.known(this.#link.name) ?? tenantOf(this.#log);
  }
}

/** Views can arrive out of order, so the generation of an identity never falls. */
function following(own: Tenant, { tokens, blockReads, blockWrites, blockReason }: SharedTenant): Tenant {
  const reached = own.tokens?.identity === tokens?.identity ? (own.tokens?.generation ?? 0) : 0;
  return {
    ...own,
    ...{ blockReads, blockWrites, blockReason },
    tokens: tokens && { ...tokens, generation: Math.max(tokens.generation, reached), isGlobal: true },
  };
}
