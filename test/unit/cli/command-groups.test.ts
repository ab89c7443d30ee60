import { readFileSync } from 'node:fs';
import { Command } from 'commander';
import { expect, it } from 'vitest';
import { addCommands } from '../../../cli/command-groups.ts';
import type { CliContext } from '../../../cli/terminal/context.ts';
import { COMMAND_FEATURES } from '../../../cli/features/list.ts';

async function programFor(word: string): Promise<Command> {
  const program = new Command();
  await addCommands(program, { env: {} } as CliContext, COMMAND_FEATURES, word);
  return program;
}

it('groups the help by task as the reference does, beginning with the first steps', async () => {
  const help = (await programFor('--help')).helpInformation();
  const page = readFileSync(new URL('../../../docs/reference/cli.md', import.meta.url), 'utf8');
  const shown = help.match(/^(?!Options)\w.*(?=:$)|(?<=^ {2})\w[\w-]*/gm) ?? [];
  const table = page.match(/^\| [A-Z].*/gm)?.join('\n') ?? '';
  expect(shown.slice(0, 3)).toEqual(['Get started', 'up', 'sql']);
  expect(shown).toEqual([...(table.match(/(?<=^\| ).*?(?= \|)|(?<=`)[\w-]+(?=`)/gm) ?? []), 'help']);
});

it('adds only the requested command', async () => {
  expect((await programFor('kill')).commands.map((command) => command.name())).toEqual(['kill']);
});
