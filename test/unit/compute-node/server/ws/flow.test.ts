import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import type { WebSocket } from 'ws';
import { BufferBudget } from '../../../../../compute-node/server/hrana/buffer-budget.ts';
import { DEFAULT_HRANA_LIMITS } from '../../../../../compute-node/server/transport/limits.ts';
import { WsFlow } from '../../../../../compute-node/server/ws/flow.ts';

it('considers a client gone if neither a pong nor part of a message arrived since the last ping', () => {
  const socket = { bytesRead: 200 };
  const webSocket = { isPaused: false, bufferedAmount: 0, pings: 0, isTerminated: false };
  const flow = new WsFlow({
    isBinary: false,
    webSocket: {
      ...webSocket,
      ping: () => {
        webSocket.pings += 1;
      },
      terminate: () => {
        webSocket.isTerminated = true;
      },
    } as unknown as WebSocket,
    socket: socket as Socket,
    limits: DEFAULT_HRANA_LIMITS,
    requests: new BufferBudget(1_000).hold('main'),
    results: new BufferBudget(1_000).hold('main'),
    awaitsClient: () => false,
  });
  for (let at = 0; at < 5; at++) {
    flow.ping();
    socket.bytesRead += 1;
  }
  expect(webSocket).toMatchObject({ pings: 5, isTerminated: false });
  flow.ping();
  flow.ping();
  expect(webSocket).toMatchObject({ pings: 6, isTerminated: true });
});
