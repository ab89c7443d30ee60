// Kills this process before and after each file that it puts in place, once for each. STEPS_FILE lists the steps taken.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename } from 'node:path';

const { STEPS_FILE } = process.env;
const { rename } = fs.promises;

function dieOnce(step) {
  if (fs.readFileSync(STEPS_FILE, 'utf8').split('\n').includes(step)) return;
  fs.appendFileSync(STEPS_FILE, `${step}\n`);
  process.kill(process.pid, 'SIGKILL');
}

fs.promises.rename = async (from, to) => {
  dieOnce(`before ${basename(to)}`);
  await rename(from, to);
  dieOnce(`after ${basename(to)}`);
};
syncBuiltinESMExports();
