/**
 * Decides whether a bound token is still valid.
 *
 * Invariants
 * 1. A token is accepted only on a state that is younger than TENANT_TERM_MS, or that was read for this check.
 * 2. A token is refused as revoked only on proof. Without one, the error is UNAVAILABLE.
 * 3. However many requests find the cache stale, they share a few reads and one refresh.
 */
import type { Binding } from '../../../src/access/binding.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { DEFAULT_COMMIT_TIMEOUT_MS } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { TENANT_TERM_MS, type Tenant, tokenRevoked } from '../../../src/register/tenant.ts';
import { longestElapsedMs } from '../../cluster/clock-readings.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { NodeEnvironment } from '../../cluster/io/environment.ts';
import { retryUntilDeadline } from '../../cluster/io/retry.ts';
import type { TenantAuthority, TokensInForce } from './tenant-authority.ts';

/** A token lease is renewed this often, which leaves half a second for the round trip to the primary region. */
const RENEW_MS = 250;
/** The renewals end when the lease has not been used for this many of them, which is a minute. */
const IDLE_RENEWALS = 240;
/** The limit on renewals in flight, which wait for their timeouts while a region is unreachable. */
const MAX_RENEWING = 4;
/** This many tokens at a time read their own name, which is quicker than a node's first refresh of all names. */
const MAX_OWN_READS = 4;
/** A check waits through a pause of storage for as long as a commit does. */
const REFRESH_RETRIES = { timeoutMs: DEFAULT_COMMIT_TIMEOUT_MS, pauseMs: 100, shouldRetry: isTidemarkError };

export interface TokenContext extends Pick<NodeEnvironment, 'clock' | 'timers' | 'random'> {
  readonly directory: VolumeDirectory;
  readonly authority: TenantAuthority;
}

/** What the primary region of a global volume last reported. */
interface TokenLease {
  inForce: TokensInForce;
  askedAt: ReturnType<TokenContext['clock']['now']>;
  idleRenewals: number;
  renewing: number;
  readonly timer: { cancel(): void };
}

export class TokenChecks {
  readonly #context: TokenContext;
  readonly #leases = new Map<string, TokenLease>();
  readonly #onLease: (name: string) => void;
  /** The work in flight for each binding. */
  readonly #rechecks = new Map<string, Promise<VolumeId>>();
  readonly #confirmations = new Map<string, Promise<VolumeId>>();
  #isClosed = false;

  /** `onLease` is called when a global volume's tokens have been read. */
  constructor(context: TokenContext, onLease: (name: string) => void) {
    this.#context = context;
    this.#onLease = onLease;
    context.directory.tenants.onChange((name, tenant) => {
      if (tenant?.tokens?.identity !== this.#leases.get(name)?.inForce.tokens?.identity) this.#endLease(name);
    });
  }

  /** Returns the tenant's id if the token is known to be valid, and null if that takes a read. */
  peek(binding: Binding): VolumeId | null {
    const { directory, clock } = this.#context;
    const lease = this.#leases.get(binding.name);
    if (lease === undefined) {
      const tenant = directory.tenants.known(binding.name);
      return directory.tenants.isFresh() && admitsLocally(tenant, binding) ? tenant.id : null;
    }
    lease.idleRenewals = 0;
    const { askedAt, inForce } = lease;
    const ageMs = longestElapsedMs(askedAt, clock.now());
    return ageMs < TENANT_TERM_MS && matches(inForce.tokens, binding) ? inForce.id : null;
  }

  /** Returns true if a later generation is known. Generations never fall, so its age does not matter. */
  isRevoked({ name, identity, generation }: Binding): boolean {
    const known = this.#leases.get(name)?.inForce ?? this.#context.directory.tenants.known(name);
    return known?.tokens?.identity === identity && known.tokens.generation > generation;
  }

  /** Decides what `peek` could not. Rejects like `confirm`. */
  decide(binding: Binding): Promise<VolumeId> {
    return this.#confirmations.size < MAX_OWN_READS ? this.confirm(binding) : this.recheck(binding);
  }

  /** Refreshes a stale cache first, which usually serves all names. Rejects like `confirm`. */
  recheck(binding: Binding): Promise<VolumeId> {
    const { tenants } = this.#context.directory;
    return shared(this.#rechecks, binding, async () => {
      if (!tenants.isFresh() && !this.isRevoked(binding))
        await retryUntilDeadline(this.#context, REFRESH_RETRIES, () => tenants.refresh()).catch(
          (error: Error) => Promise.reject(tokenUnconfirmed(binding.name, error)),
        );
      return this.peek(binding) ?? this.confirm(binding);
    });
  }

  /** Reads the committed state, and returns the tenant's id. Rejects with UNAUTHORIZED or UNAVAILABLE. */
  confirm(binding: Binding): Promise<VolumeId> {
    return shared(this.#confirmations, binding, () => this.#confirm(binding));
  }

  async #confirm(binding: Binding): Promise<VolumeId> {
    const { name } = binding;
    if (this.isRevoked(binding)) throw tokenRevoked(name);
    const inForce = await this.#read(name, binding).catch((error: unknown) => {
      throw isTidemarkError(error) ? tokenUnconfirmed(name, error) : error;
    });
    if (inForce === null || !matches(inForce.tokens, binding)) throw tokenRevoked(name);
    return inForce.id;
  }

  close(): void {
    this.#isClosed = true;
    for (const name of this.#leases.keys()) this.#endLease(name);
  }

  async #read(name: string, binding: Binding | null): Promise<TokensInForce | null> {
    const askedAt = this.#context.clock.now();
    const named = await this.#context.directory.lookup(name);
    const stored = named?.tenant ?? null;
    const inForce =
      binding !== null && admitsLocally(stored, binding)
        ? { ...stored, isGlobal: false }
        : named && (await this.#context.authority.tokensInForce(named));
    // Another lookup may have found the next tenant meanwhile, and no watch would hear of that again.
    if (stored !== null && this.#context.directory.tenants.known(name)?.id !== stored.id) return null;
    if (inForce?.isGlobal === true && !this.#isClosed) this.#extendLease(name, inForce, askedAt);
    else this.#endLease(name);
    return inForce;
  }

  #extendLease(name: string, inForce: TokensInForce, askedAt: TokenLease['askedAt']): void {
    const lease = this.#leases.get(name);
    if (lease === undefined) {
      const timer = this.#context.timers.every(RENEW_MS, () => void this.#renew(name));
      this.#leases.set(name, { inForce, askedAt, idleRenewals: 0, renewing: 0, timer });
    } else if (askedAt.monotonicMs >= lease.askedAt.monotonicMs) Object.assign(lease, { inForce, askedAt });
    this.#onLease(name);
  }

  async #renew(name: string): Promise<void> {
    const lease = this.#leases.get(name);
    if (lease === undefined || ++lease.idleRenewals > IDLE_RENEWALS) return this.#endLease(name);
    if (lease.renewing >= MAX_RENEWING) return;
    lease.renewing += 1;
    // After a failure the lease expires, and the next check reports the cause.
    await Promise.allSettled([this.#read(name, null)]);
    lease.renewing -= 1;
  }

  #endLease(name: string): void {
    this.#leases.get(name)?.timer.cancel();
    this.#leases.delete(name);
  }
}

/** Shares `work` among the checks of equal tokens. Work that began before a check can refuse its token, but not admit it. */
async function shared(
  running: Map<string, Promise<VolumeId>>,
  { name, identity, generation }: Binding,
  work: () => Promise<VolumeId>,
): Promise<VolumeId> {
  const key = `${name} ${identity} ${generation}`;
  if (running.has(key)) await running.get(key);
  return running.getOrInsertComputed(key, () => work().finally(() => running.delete(key)));
}

export function tokenUnconfirmed(name: string, cause?: Error): TidemarkError {
  const why = cause === undefined ? '' : `: ${cause.message}`;
  return new TidemarkError(
    'UNAVAILABLE',
    `this compute node cannot confirm that the token for volume '${name}' is still valid${why}`,
    { cause, nextStep: 'Retry with the same token, or use another compute node.' },
  );
}

function admitsLocally(tenant: Tenant | null, binding: Binding): tenant is Tenant {
  return tenant !== null && tenant.tokens?.isGlobal !== true && matches(tenant.tokens, binding);
}

function matches(tokens: Tenant['tokens'], binding: Binding): boolean {
  return tokens?.identity === binding.identity && tokens.generation === binding.generation;
}
