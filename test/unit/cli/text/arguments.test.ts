/** Characters that the runtime replaced in arguments are detected from the raw bytes of the command line. */
import { expect, it } from 'vitest';
import { checkArguments } from '../../../../cli/text/arguments.ts';

it('refuses only arguments that were altered by decoding', () => {
  const given = Buffer.from("sql\0-e\0select 'Z\xfcrich'\0", 'latin1');
  const args = ['sql', '-e', given.toString('utf8').split('\0')[2]!];
  expect(() => checkArguments(args, given)).toThrow("not UTF-8 text: …select 'Z\ufffdrich'…");
  expect(() => checkArguments(args, null)).toThrow('not UTF-8');
  expect(() => checkArguments(args, Buffer.from(args.join('\0')))).not.toThrow();
  expect(() => checkArguments(['sql', '-e', "select 'Zürich'"], null)).not.toThrow();
});
