/**
 * The protocol between the applications that share a directory and the keeper, the process that runs its
 * storage nodes. `programs.json` in the directory holds the keeper's port and a token. An application
 * connects, sends the token, and counts as a user of the directory while its connection stays open.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import type { ClusterNode } from '../../src/register/values.ts';
import { ownerOf } from './lock.ts';

const FILE = 'programs.json';

/** How long to wait for a keeper to stop the storage nodes, or to start them, which reads their stores. */
export const KEEPER_TIMEOUT_MS = 120_000;
export const KEEPER_POLL_MS = 25;

interface KeeperEndpoint {
  readonly port: number;
  readonly token: string;
  readonly nodes: readonly ClusterNode[];
  readonly clusterName?: string | undefined;
}

/** The keeper's responses to `BYE`: it has stopped the nodes, or other applications still use them. */
export const STOPPED = 'stopped\n';
export const OTHERS = 'others\n';
export const BYE = 'bye\n';
/** An application that first joined `tidemark up` sends this to let a new `up` take the directory back. */
export const YIELDS = 'yields\n';
/** `tidemark up` sends this before `BYE`. */
export const UP = 'up\n';

export function writeEndpoint(directory: string, endpoint: KeeperEndpoint): void {
  const path = join(directory, FILE);
  writeFileSync(`${path}.new`, `${JSON.stringify(endpoint)}\n`, { mode: 0o600 });
  renameSync(`${path}.new`, path);
}

export function removeEndpoint(directory: string): void {
  rmSync(join(directory, FILE), { force: true });
}

/**
 * Reads the keeper's address. Returns null if there is no keeper or it is not listening yet. A copy of a directory
 * may have the file of the original's keeper.
 */
export function readEndpoint(directory: string): KeeperEndpoint | null {
  try {
    const endpoint = JSON.parse(readFileSync(join(directory, FILE), 'utf8')) as Partial<KeeperEndpoint>;
    const { port, token, nodes, clusterName } = endpoint;
    if (typeof port !== 'number' || typeof token !== 'string' || !Array.isArray(nodes)) return null;
    const owner = ownerOf(directory);
    return owner !== null && owner.clusterName === clusterName ? { port, token, nodes, clusterName } : null;
  } catch {
    return null;
  }
}

/**
 * Connects and authenticates to the keeper. Returns null if it is gone or rejects the connection. `YIELDS`
 * travels with the token, so that the keeper never counts such an application as one that needs it.
 */
export function connectToKeeper({ port, token }: KeeperEndpoint, yieldsToUp = false): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port });
    socket.setEncoding('utf8');
    socket.once('error', () => resolve(null));
    socket.once('close', () => resolve(null));
    socket.once('data', () => {
      socket.on('error', () => socket.destroy());
      // The connection only registers this application and must not keep it alive.
      socket.unref();
      resolve(socket);
    });
    socket.write(`${token}\n${yieldsToUp ? YIELDS : ''}`);
  });
}

/** Sends `BYE`. Returns the response when the storage nodes have stopped, or at once if others still use them. */
export function sendGoodbye(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    if (socket.destroyed) return resolve(response);
    socket.ref();
    socket.on('data', (chunk: string) => {
      response += chunk;
    });
    socket.once('close', () => resolve(response));
    socket.write(BYE);
  });
}
