/** Issues, checks and revokes the bindings of bound tokens. The server signs and verifies the tokens themselves. */
import type { Binding } from '../../../src/access/binding.ts';
import { assert } from '../../../src/base/assert.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { TENANT_TERM_MS, TOKEN_IDENTITY_CHARS, withNextGeneration } from '../../../src/register/tenant.ts';
import { pause } from '../../cluster/io/pause.ts';
import { Groups } from './groups.ts';
import { TokenChecks, type TokenContext } from './token-checks.ts';
import { TokenWatches, type WatchKind } from './token-watches.ts';

export class BoundTokens {
  readonly groups: Groups;
  readonly #context: TokenContext;
  readonly #checks: TokenChecks;
  readonly #watches: TokenWatches;

  constructor(context: TokenContext) {
    this.#context = context;
    this.groups = new Groups(context, (name) => this.bind(name));
    this.#checks = new TokenChecks(context, (name) => this.#watches.review(name));
    this.#watches = new TokenWatches(context, this.#checks);
  }

  /** Returns the binding for a new token. Rejects with VOLUME_NOT_FOUND or WRONG_MODE. */
  async bind(name: string): Promise<Binding> {
    const { random } = this.#context;
    const first = { identity: random.id(TOKEN_IDENTITY_CHARS), generation: 0 };
    const { tokens } = await this.#context.authority.change(name, 'get bound tokens', (tenant) =>
      tenant.tokens === null ? { ...tenant, tokens: first } : null,
    );
    assert(tokens !== null, 'a tenant has a token identity before its first token');
    return { name, identity: tokens.identity, generation: tokens.generation };
  }

  /** Resolves once no compute node accepts the volume's earlier bound tokens. Rejects like `bind`. */
  async revoke(name: string): Promise<void> {
    const { timers } = this.#context;
    await this.#context.authority.change(name, 'have its tokens revoked', withNextGeneration);
    await pause(timers, TENANT_TERM_MS * (1 + 2 * CLOCK_RATE_ERROR));
  }

  /** Returns the tenant's id, normally without a round trip. Rejects with UNAUTHORIZED or UNAVAILABLE. */
  check(binding: Binding): VolumeId | Promise<VolumeId> {
    return this.#checks.peek(binding) ?? this.#checks.decide(binding);
  }

  /** Works like `check`, but always reads the committed state. */
  confirm(binding: Binding): Promise<VolumeId> {
    return this.#checks.confirm(binding);
  }

  /** See TokenWatches.add. */
  watch(binding: Binding, tenant: VolumeId, onEnd: (error: Error) => void, kind?: WatchKind): () => void {
    return this.#watches.add(binding, tenant, onEnd, kind);
  }

  close(): void {
    this.#watches.close();
    this.#checks.close();
  }
}
