/**
 * Defines the client and server options of every gRPC connection. The defaults of grpc-js suit
 * request/response services on the internet, whereas Tidemark has a few long-lived connections in one
 * cluster.
 */
import { type ChannelOptions, logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import { MAX_MESSAGE_BYTES, MIB } from '../../base/limits.ts';
import type { Deadlines } from '../../base/deadlines.ts';

/** grpc-js reports its problems as call errors. Its stderr output would only clutter the process's log. */
setLogVerbosity(logVerbosity.NONE);

/**
 * Messages stay below MAX_MESSAGE_BYTES. The headroom is for a large manifest, which its writer rejects long
 * before this limit.
 */
const MAX_WIRE_MESSAGE_BYTES = 4 * MAX_MESSAGE_BYTES;
/** The maximum size of a message nested in a call (wire.ts). The remainder is for the wrapper. */
export const MAX_BODY_BYTES = MAX_WIRE_MESSAGE_BYTES - 1_024;

/**
 * The timeout for opening a connection or a stream. It allows several round trips on a slow network, and is
 * well below the commit timeout.
 */
export const CONNECT_TIMEOUT_MS = 3_000;

/** HTTP/2's default window of 64 KiB would stall a 256 KiB page batch or append for four round trips. */
export const FLOW_CONTROL_WINDOW_BYTES = 4 * MIB;

/**
 * Keepalives detect a peer that vanished without a FIN (cut cable, frozen machine). A client that waits for streams finds it within
 * five seconds by default, and heartbeats notice sooner.
 */
export const PING_MS = 2_000;
/** A server merely frees what such a client holds, and a client that only makes calls notices their timeouts (client-calls.ts). */
export const RARE_PING_MS = 30_000;

export function keepaliveOptions(pingMs: number, { factor }: Deadlines): ChannelOptions {
  return { 'grpc.keepalive_time_ms': pingMs, 'grpc.keepalive_timeout_ms': 3_000 * factor };
}

const COMMON: ChannelOptions = {
  'grpc.max_send_message_length': MAX_WIRE_MESSAGE_BYTES,
  'grpc.max_receive_message_length': MAX_WIRE_MESSAGE_BYTES,
  // The memory limit of one HTTP/2 session, in MiB. It must exceed what can be queued per node
  // (MAX_UNACKED_BYTES_PER_NODE), or streams are refused.
  'grpc-node.max_session_memory': 128,
};

/**
 * Channelz is unused but must stay enabled on servers. Without it, grpc-js 1.14 does not track its sessions,
 * and forceShutdown leaves them open.
 */
export const SERVER_OPTIONS: ChannelOptions = { ...COMMON };

export const CLIENT_OPTIONS: ChannelOptions = {
  ...COMMON,
  // Servers ignore this option; see http2-server.ts.
  'grpc-node.flow_control_window': FLOW_CONTROL_WINDOW_BYTES,
  'grpc.keepalive_permit_without_calls': 1,
  // Channelz is unused, and costs memory and time on every call.
  'grpc.enable_channelz': 0,
  // Only the caller knows whether a retry is safe, so the transport never retries.
  'grpc.enable_retries': 0,
  // Reconnect quickly at first, then once per second.
  'grpc.initial_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Traffic inside the cluster must bypass any HTTP proxy set in the environment.
  'grpc.enable_http_proxy': 0,
  // Two connections to one address must not share a socket: pages must not hold up acknowledgements.
  'grpc.use_local_subchannel_pool': 1,
};
