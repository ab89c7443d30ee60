/** Reads the kernel's counts of the bytes on TCP connections, with `ss` of iproute2. They exclude the packets' headers. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

export interface Traffic {
  readonly sent: number;
  readonly received: number;
}

export interface Socket extends Traffic {
  readonly port: number;
  readonly peerPort: number;
}

/** Returns the connections of the processes that `isOwner` accepts. */
export async function readSockets(
  isOwner: (pid: number) => boolean = () => true,
): Promise<readonly Socket[]> {
  const flags = ['--tcp', '--numeric', '--info', '--processes', '--oneline', '--no-header'];
  const { stdout } = await promisify(execFile)('ss', [...flags, 'state', 'established']);
  return stdout.split('\n').flatMap((line) => {
    const [, port, peerPort] = /^\d+\s+\d+\s+\S+:(\d+)\s+\S+:(\d+)/.exec(line) ?? [];
    const field = (name: string): number => Number(new RegExp(`\\b${name}[:=](\\d+)`).exec(line)?.[1] ?? 0);
    if (port === undefined || !isOwner(field('pid'))) return [];
    const traffic = { sent: field('bytes_acked'), received: field('bytes_received') };
    return { port: Number(port), peerPort: Number(peerPort), ...traffic };
  });
}

/** Throws if a connection has closed in between, because its bytes are then unknown. */
export function trafficBetween(before: readonly Socket[], after: readonly Socket[]): Traffic {
  const isOpen = (one: Socket): boolean =>
    after.some(({ port, peerPort }) => port === one.port && peerPort === one.peerPort);
  if (before.length === 0 || !before.every(isOpen))
    throw new Error('the connections to the copies did not stay open during the measurement');
  const growthOf = (kind: keyof Traffic): number => {
    const total = (sockets: readonly Socket[]): number => sockets.reduce((sum, one) => sum + one[kind], 0);
    return total(after) - total(before);
  };
  return { sent: growthOf('sent'), received: growthOf('received') };
}
