/**
 * How programs that share a directory find the process that keeps its storage nodes, and tell it that they are
 * there. `programs.json` in the directory says where it listens; a program shows the token that stands there,
 * and is counted as long as its connection lasts.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import type { ClusterNode } from '../../src/register/values.ts';

const FILE = 'programs.json';

export interface KeeperDoor {
  readonly port: number;
  readonly token: string;
  readonly nodes: readonly ClusterNode[];
}

/** Its last word to a program that says `BYE`: nothing uses the directory any more, or others do. */
export const STOPPED = 'stopped\n';
export const OTHERS = 'others\n';
export const BYE = 'bye\n';
/** A program that first joined `tidemark up` says this: it lets a new `tidemark up` take the directory back. */
export const YIELDS = 'yields\n';
/** `tidemark up` says this before `BYE`. */
export const UP = 'up\n';

export function writeDoor(directory: string, door: KeeperDoor): void {
  const path = join(directory, FILE);
  writeFileSync(`${path}.new`, `${JSON.stringify(door)}\n`, { mode: 0o600 });
  renameSync(`${path}.new`, path);
}

export function removeDoor(directory: string): void {
  rmSync(join(directory, FILE), { force: true });
}

/** null: nobody keeps the storage nodes for programs, or not yet. */
export function readDoor(directory: string): KeeperDoor | null {
  try {
    const door = JSON.parse(readFileSync(join(directory, FILE), 'utf8')) as Partial<KeeperDoor>;
    const { port, token, nodes } = door;
    if (typeof port !== 'number' || typeof token !== 'string' || !Array.isArray(nodes)) return null;
    return { port, token, nodes };
  } catch {
    return null;
  }
}

/** null: nobody is there any more. */
export function knock({ port, token }: KeeperDoor): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port });
    socket.setEncoding('utf8');
    socket.once('error', () => resolve(null));
    socket.once('close', () => resolve(null));
    socket.once('data', () => {
      socket.on('error', () => socket.destroy());
      // It says that this program is there, and is no reason for it to stay.
      socket.unref();
      resolve(socket);
    });
    socket.write(`${token}\n`);
  });
}

/** Resolves when the storage nodes have stopped, or go on for others. */
export function sayBye(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    if (socket.destroyed) return resolve();
    socket.ref();
    socket.once('close', () => resolve());
    socket.write(BYE);
  });
}
