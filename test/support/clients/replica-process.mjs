// Runs libSQL's clients for replica-process.ts. Each message calls a method of an object that an earlier one returned.
import { createClient } from '@libsql/client';
import Database from 'libsql';

const objects = [{ createClient, database: (path, options) => new Database(path, options) }];

process.once('disconnect', () => process.exit(0));
process.on('message', async ({ object, member, args, keeps }) => {
  try {
    const target = objects[object];
    const value = typeof target[member] === 'function' ? await target[member](...args) : target[member];
    if (keeps) process.send({ value: objects.push(value) - 1 });
    else if (value?.rows === undefined) process.send({ value });
    else process.send({ value: { ...value, rows: value.rows.map((row) => Array.from(row)) } });
  } catch (error) {
    process.send({ error: { message: error.message, code: error.code } });
  }
});
