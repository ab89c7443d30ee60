/**
 * Loaded with `node --import`. Registers the loader of hook.ts with the mutant in the file that
 * TIDEMARK_MUTANT names.
 */
import { readFileSync } from 'node:fs';
import module from 'node:module';
import { type HookData, initialize, load } from './hook.ts';

const file = process.env.TIDEMARK_MUTANT;
if (file !== undefined) {
  const data = JSON.parse(readFileSync(file, 'utf8')) as HookData;
  // Before Node.js 22.15, a loader needs a thread of its own, which slows every import.
  const registerHooks: unknown = Reflect.get(module, 'registerHooks');
  if (typeof registerHooks === 'function') {
    initialize(data);
    registerHooks({ load });
  } else module.register(new URL('./hook.js', import.meta.url), { data });
}
