/** What a volume keeps in memory from one client's call to the next, at whichever compute node they arrive. */
import type { VolumeMemory } from '../../client-memory.ts';
import type { PragmaResult } from '../sqlite/pragmas.ts';

/** Beyond this many texts, the oldest is forgotten. */
const MAX_TEXTS = 16;

export class VolumeNotes {
  /** The argument of a `PRAGMA auto_vacuum` that waits for a VACUUM. */
  autoVacuum: string | null = null;
  texts: VolumeMemory['notes'] = null;

  /** `PRAGMA tidemark_note = 'KEY TEXT'` stores a text for rebuild-guard.ts, and `'KEY'` returns it. */
  pragma(argument: string | null): PragmaResult {
    const [, key = '', text] = /^(\w{1,64})(?: ([\w:]{1,64}))?$/.exec(argument ?? '') ?? [];
    const others = (this.texts ?? []).filter(([other]) => other !== key);
    if (text !== undefined) this.texts = [...others.slice(1 - MAX_TEXTS), [key, text]];
    return { kind: 'value', column: 'note', value: new Map(this.texts).get(key) ?? null };
  }
}
