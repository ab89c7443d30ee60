/**
 * Every file that the compiler reads must reach the image's build. Without a Docker engine, no other test
 * would notice a missing one.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';

const read = (file: string): string => readFileSync(resolve(import.meta.dirname, '../../..', file), 'utf8');
const { include } = JSON.parse(read('tsconfig.build.json')) as { readonly include: readonly string[] };

it('gives the image every folder that the build reads', () => {
  const needed = [...include, 'bench', 'console', 'proto', 'scripts'];
  const allowed = read('.dockerignore').split('\n');
  const copied = [...read('Dockerfile').matchAll(/^COPY (?!--)(.+) \S+$/gm)].flatMap(([, from = '']) =>
    from.split(' '),
  );
  expect(needed.filter((folder) => !allowed.includes(`!${folder}`))).toEqual([]);
  expect(needed.filter((folder) => !copied.includes(folder) && !copied.includes('.'))).toEqual([]);
});
