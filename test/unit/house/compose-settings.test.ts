/** Docker Compose passes a line of .env to a container only if the Compose file names it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const read = (name: string): string => readFileSync(join(import.meta.dirname, '../../..', name), 'utf8');
/** Compose reads these itself, or the file uses them outside a process's environment. */
const NOT_FOR_PROCESSES = /^COMPOSE_|_VERSION$|_PUBLISHED_PORT$|_TLS_HOSTS$|_SECRETS_FOLDER$/;

it('passes on every setting of .env.example, and lists there every one that it passes on', () => {
  const file = read('docker-compose.yml');
  const listed = read('.env.example').match(/^\w+(?==)/gm) ?? [];
  const used = new Set(file.match(/(?<=\$\{)\w+/g));
  const own = (names: Iterable<string>) => [...names].filter((name) => !name.startsWith('COMPOSE_')).sort();
  expect(own(used)).toEqual(own(listed));
  for (const name of listed.filter((each) => !NOT_FOR_PROCESSES.test(each)))
    expect(file).toContain(`${name}: \${${name}:-`);
});
