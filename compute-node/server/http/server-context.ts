/** What the endpoints of one server share. */
import { noteRequestBug } from '../../../src/adapters/request-bugs.ts';
import { isExpected } from '../../session/errors.ts';
import type { Sessions } from '../../session/sessions.ts';
import type { ResolveVolume } from '../../session/volume-sessions.ts';
import type { Auth } from '../access/auth.ts';
import type { ClientSockets } from '../transport/client-sockets.ts';
import type { DefaultConsistencies } from './consistency.ts';
import type { RequestObserver } from './request-observer.ts';
import type { HttpStreams } from './streams.ts';
import type { HranaLimits } from '../transport/limits.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import type { Origins } from '../access/origins.ts';
import type { ClusterMember } from '../peers/member.ts';
import type { RequestProxy } from '../peers/proxy-request.ts';
import type { BufferBudget } from '../hrana/buffer-budget.ts';
import type { HasVolume } from './volume-target.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import type { CopyRights } from '../../rights/copy-rights.ts';
import type { BoundTokens } from '../../rights/tokens/bound-tokens.ts';
import type { UnnamedRules } from './unnamed-volume.ts';
import type { VolumeHosts } from './volume-hosts.ts';

/** Returns the compute nodes with a label, or null if this node has it. */
export type FindLabelled = (
  label: string,
) => Promise<readonly Pick<ClusterMember, 'incarnation' | 'url'>[] | null>;

export interface ServerContext {
  /** The product's name and release. */
  readonly version: string;
  readonly sessions: Sessions;
  readonly httpStreams: HttpStreams;
  readonly sockets: ClientSockets;
  readonly member: () => Promise<ClusterMember>;
  readonly findLabelled: FindLabelled;
  readonly hasVolume: HasVolume;
  /** Returns the incarnation of the volume's primary, if this node knows it without asking. */
  readonly primaryOf: (volume: string) => string | null;
  readonly unnamed: UnnamedRules;
  /** Null without a volume domain. */
  readonly volumeHosts: VolumeHosts | null;
  /** The value of `--advertise-url`, or null if it is not set. */
  readonly advertiseUrl: string | null;
  /** The value of `--public-url`, or null if it is not set. */
  readonly publicUrl: string | null;
  readonly requestProxy: RequestProxy;
  readonly resolveVolume: ResolveVolume;
  /** Null if TLS is disabled. */
  readonly tls: Tls | null;
  readonly auth: Auth;
  /** Throws UNAVAILABLE while the compute node is starting. */
  readonly boundTokens: () => BoundTokens;
  /** Throws likewise. Null without a cluster. */
  readonly copies: (() => CopyRights) | null;
  readonly observer: RequestObserver | undefined;
  readonly origins: Origins;
  readonly defaultConsistency: DefaultConsistencies;
  readonly limits: HranaLimits;
  /** The budget for buffered results, and the one for requests. */
  readonly budget: BufferBudget;
  readonly requestBudget: BufferBudget;
  readonly logger: Logger;
}

/** Logs and counts an error that no client, network or disk can have caused. */
export function noteIfBug(context: ServerContext, error: unknown, where: string): void {
  if (!isExpected(error)) noteRequestBug(context.logger, error, where);
}
