/**
 * Loaded with `node --import`. Registers the loader of hook.ts with the mutant in the file that
 * TIDEMARK_MUTANT names.
 */
import { readFileSync } from 'node:fs';
import { register } from 'node:module';
import type { HookData } from './hook.ts';

const file = process.env.TIDEMARK_MUTANT;
if (file !== undefined) {
  const data = JSON.parse(readFileSync(file, 'utf8')) as HookData;
  register(new URL('./hook.js', import.meta.url), { data });
}
