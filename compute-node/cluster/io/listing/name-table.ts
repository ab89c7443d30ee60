/**
 * A compute node's one table of names. Every scan, lookup and change of a name updates it, and heartbeats keep it
 * current (tenants/tenant-cache.ts). Whatever else the node caches about a volume is found by the id in this table.
 */
import { decodeName } from '../../../../src/register/codec.ts';
import { NAME_PREFIX } from '../../../../src/register/forgetting.ts';
import { type NamedVolume, namedIn } from '../../../../src/register/values.ts';
import { CachedRegisters, type CacheOptions } from './cached-registers.ts';

export class NameTable extends CachedRegisters<NamedVolume> {
  constructor(options: CacheOptions) {
    super({ ...options, isUrgent: true }, NAME_PREFIX, (bytes, name) => {
      const named = namedIn(decodeName(bytes));
      return named?.name === name ? named : null;
    });
  }
}
