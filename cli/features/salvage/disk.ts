/** A storage node's disk as a salvage reads it: through the running node, or from its directory. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { SalvageReply, SalvageRequest } from '../../../src/messages/salvage.ts';

export interface Disk {
  /** The node's id, or the directory's path. */
  readonly name: string;
  /** A refusal is a normal reply. */
  ask(request: SalvageRequest): Promise<SalvageReply>;
}

export interface UnreadDisk {
  readonly name: string;
  readonly why: string;
}

/** Rejects with the node's refusal, which names the disk. */
export async function ask(disk: Disk, question: Omit<SalvageRequest, 'clusterId'>): Promise<SalvageReply> {
  const reply = await disk.ask({ clusterId: '', ...question });
  if (reply.refusal === null) return reply;
  throw new TidemarkError(reply.refusal.code, `${disk.name}: ${reply.refusal.message}`);
}
