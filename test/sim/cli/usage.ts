/** The text of `npm run sim -- --help`. */
export const USAGE: string = `usage: npm run sim -- [MODE] [OPTIONS]

Clusters with random faults
  --seeds N [--from S] [--workers W] [--json FILE]   many seeds; 200 in two processes by default
  --seed S [--trace]                                 one seed; --trace prints all its events
  determinism --seeds N [--from S]                   each seed in two processes, whose events must match
  coverage [--seeds N] [--from S]                    how often each kind of fault occurred
  --more KIND=TIMES,…                                with any of these: draws those faults TIMES as often

  A seed takes about half a CPU second. Some seeds add replaced machines that still run, large commits, backups,
  idle volumes, a clock that is wrong by days, or an operator who clones, drops, backtracks and reads the past.
  A failure prints the smallest set of faults that reproduces it, and the last events on each node.

Stories: STORY [--seeds N] [--from S] [--bias JSON] [--trace]
  liveness      faults that last for ever
  repair        storage nodes that die for good, return, lose their disks or are retired
  operator      copies, failed mounts, lost disks, new addresses, short lists, second machines and moves
  regions       a global database in two to four regions
  deployments   switches and rollbacks
  names         a name that is used again and again

  Each reports how often a fault hit each step. --bias fixes choices of the scenario:
    regions --bias '{"regions":4}'
    repair --bias '{"episodes":["return"]}'
    operator --bias '{"episodes":["failed mounts"],"failedMounts":4}'

Scale
  clones [--count N] [--drop-all]   the cost of a clone of one template, and of a drop, among 100 and among N
  volumes [--count N]               storage cores only: idle calls, a lost disk and a replaced node
                                    (100,000 need NODE_OPTIONS=--max-old-space-size=12000)

Mutants: mutants [OPTIONS], after \`npm run build\`
  --only NAME…         these mutants, in this order
  --changed            those without a stored catch, or whose files have changed since it
  --sample-s S         as many as cost S seconds: ack-before-sync, changed ones, and then others by SEED
  --update             stores each catch in catches.txt at once, so --changed --update continues a run
  --seeds N --from S   the seeds to try after the stored one; 1 to 200 by default
  --jobs N             the number of processes

  caught        a seed causes a violation, a failed assertion, a crash or a hang, and passes without the mutant;
                a hang is 120 s of CPU time (outside Linux, by the clock) or 30 s of sleep
  survived      no seed fails
  broken        the mutant does not compile or run, or its arena never loads it
  false alarm   the unmodified product fails the seed too

The exit code is 1 after a violation or a mutant that was not caught, and 2 after any other error.`;
