/**
 * Lets a feature extend a command. It adds its options, and replaces the action with one that calls the command's
 * own code for the rest. So only one feature can extend each action.
 */
import type { Command } from 'commander';
import { assert } from '../../src/base/assert.ts';

/** Returns the subcommand with this path, such as `token create`. */
export function commandAt(program: Command, path: string): Command {
  return path.split(' ').reduce((parent, name) => {
    const command = parent.commands.find((each) => each.name() === name);
    assert(command !== undefined, `there is no command ${path}`);
    return command;
  }, program);
}

/** Runs `add`, and makes the help list the options that it adds before the option `flag`. */
export function addOptionsBefore(command: Command, flag: string, add: () => void): void {
  // Commander has no method for this, and its help follows the order of this array.
  const options = command.options as Command['options'][number][];
  const at = options.findIndex(({ long }) => long === flag);
  assert(at >= 0, `the command ${command.name()} has no option ${flag}`);
  const count = options.length;
  add();
  options.splice(at, 0, ...options.splice(count));
}
