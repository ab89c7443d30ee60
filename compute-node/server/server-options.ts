/** What the client-facing server (http-server.ts) needs from its compute node. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Sessions } from '../session/sessions.ts';
import type { ResolveVolume } from '../session/volume-sessions.ts';
import type { AccessClient } from './access/caller.ts';
import type { Tokens } from './access/tokens.ts';
import type { DefaultConsistencies } from './http/consistency.ts';
import type { ProxyToPrimary } from './admin/at-primary.ts';
import type { ServerPlugin } from './server-plugin.ts';
import type { HranaLimits } from './transport/limits.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import type { ClusterMember } from './peers/member.ts';
import type { Watch } from './peers/proxy-request.ts';
import type { FindLabelled } from './http/server-context.ts';
import type { NodeStanding } from './http/proxy-reports.ts';
import type { UnnamedRules } from './http/unnamed-volume.ts';
import type { HasVolume } from './http/volume-target.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import type { VolumeDomain } from '../../src/access/volume-domain.ts';
import type { CopyRights } from '../rights/copy-rights.ts';
import type { BoundTokens } from '../rights/tokens/bound-tokens.ts';

export interface HttpServerOptions {
  readonly host: string;
  /** 0 picks any free port. */
  readonly port: number;
  /** Connections are unencrypted if this is absent. */
  readonly tls?: Tls | null;
  readonly sessions: Sessions;
  readonly resolveVolume: ResolveVolume;
  /** By default, only `main` counts as existing. */
  readonly hasVolume?: HasVolume;
  /** By default, `main` counts as the only volume. */
  readonly unnamed?: UnnamedRules;
  readonly plugins?: readonly ServerPlugin[];
  /** Handles requests under `/-/`. Null disables the admin API. */
  readonly admin:
    | ((
        request: IncomingMessage,
        response: ServerResponse,
        proxy: ProxyToPrimary | null,
        client: AccessClient,
      ) => void | Promise<void>)
    | null;
  /** Returns this node's identity in its cluster. By default, the node is alone. */
  readonly member?: () => Promise<ClusterMember>;
  /** Detects that another compute node is gone. Without it, proxied requests wait for a silent node. */
  readonly watchMember?: Watch;
  /** The default is `strong` for every volume. */
  readonly defaultConsistency?: DefaultConsistencies;
  /** By default, no node has any label. */
  readonly findLabelled?: FindLabelled;
  /** Accepts links from other compute nodes. Without it, none are accepted. */
  readonly acceptPeer?: (request: IncomingMessage, socket: Socket, head: Buffer) => void | Promise<void>;
  /** Returns the metrics in Prometheus's text format. */
  readonly metrics: () => string | Promise<string>;
  readonly ready: () => { readonly ready: boolean; readonly reason: string | null };
  /** Without it, `tidemark proxy` does not use this server. */
  readonly standing?: () => NodeStanding;
  /** See ServerContext. By default, no primary is known. */
  readonly primaryOf?: (volume: string) => string | null;
  /** Returns a fault that the operator should correct, although the node can serve. */
  readonly warning?: () => string | undefined;
  readonly version: string;
  /** How clients authenticate, or null if they need not. `token` is the administrator's token. */
  readonly auth: { readonly token: string | null; readonly tokens?: Tokens | null } | null;
  /** Without it, bound tokens are refused. */
  readonly boundTokens?: () => BoundTokens;
  /** A server without a cluster has no copies. */
  readonly copies?: () => CopyRights;
  /** The URL at which others reach this server, if it differs from the listening address. */
  readonly advertiseUrl: string | null;
  /** The URL of the proxy or load balancer through which clients connect, without a last slash. */
  readonly publicUrl?: string | null;
  /** Without it, a request's host name does not choose the volume. */
  readonly volumeDomain?: VolumeDomain | null;
  /** The origins whose web pages may use the volumes of a server that requires no token. */
  readonly allowedOrigins: readonly string[];
  readonly limits: HranaLimits;
  readonly logger: Logger;
}
