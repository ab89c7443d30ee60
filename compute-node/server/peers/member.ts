/** A compute node's identity within its cluster, as its server needs it. */
import { createHmac, randomBytes } from 'node:crypto';

export interface ClusterMember {
  /** This process's incarnation (cluster/incarnation.ts). */
  readonly incarnation: string;
  /** The URL at which the other compute nodes reach it. */
  readonly url: string;
  /** The secret that only the cluster's compute nodes share. */
  readonly secret: string;
}

/** Returns the identity of a server that has no peers. */
export function loneMember(): ClusterMember {
  return { incarnation: 'alone', url: '', secret: randomBytes(32).toString('base64url') };
}

/** Derives a separate key per purpose, so that an HMAC made for one purpose is invalid for any other. */
export function keyFor({ secret }: Pick<ClusterMember, 'secret'>, purpose: string): Uint8Array {
  return createHmac('sha256', secret).update(purpose).digest();
}
