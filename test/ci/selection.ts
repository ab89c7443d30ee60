/** Decides which jobs a changed input can break. docs/internals/testing.md#ci has the rules. */
import { posix } from 'node:path';
import type { FeatureFolder } from './features.ts';
import {
  CORE,
  changedInputs,
  type Fingerprints,
  featureInput,
  type Input,
  isDocument,
  ownerOf,
} from './inputs.ts';
import type { Job } from './jobs.ts';
import { closureOf, type References, referencesIn, type Tree } from './references.ts';

/** The fingerprint of an input that has changed and has not passed. It equals no real one. */
const NOT_PASSED = '-';

/** The fingerprints that were stored before a run, those at its start, and those after its end. */
export interface States {
  readonly before: Fingerprints;
  readonly tested: Fingerprints;
  readonly current: Fingerprints;
}

const isOfTests = (path: string): boolean => path.startsWith('test/');

export class Selection {
  readonly features: readonly string[];
  readonly #jobs: readonly Job[];
  readonly #folders: readonly FeatureFolder[];
  readonly #references: ReadonlyMap<string, References>;
  /** The source files of all features. */
  readonly #sources: readonly string[];
  /** Each job's own file, its helpers, and the source files that those import directly. */
  readonly #uses = new Map<Job, ReadonlySet<string>>();

  constructor(jobs: readonly Job[], tree: Tree, folders: readonly FeatureFolder[]) {
    this.features = [...new Set(folders.map(({ name }) => name))].sort();
    this.#jobs = jobs;
    this.#folders = folders;
    this.#references = referencesIn(tree);
    this.#sources = [...tree.keys()].filter((path) => !isOfTests(path) && ownerOf(path) !== null);
    const next = (path: string) => (isOfTests(path) ? this.#referencesOf(path).files : []);
    for (const job of jobs) this.#uses.set(job, closureOf([job.file], next));
  }

  jobsFor(input: Input): Job[] {
    if (input === CORE) return this.#jobs.filter(({ feature }) => feature === null);
    if (isDocument(input)) return this.#readersOf(input);
    if (isOfTests(input)) return this.#usersOf(input);
    const feature = this.features.find((name) => featureInput(name) === input);
    // What remains is `shared`, or a feature that has been deleted.
    return feature === undefined ? [...this.#jobs] : this.#testsOf(feature);
  }

  /**
   * Returns the fingerprints to store after a run. A changed input gets its new one only if all its jobs have passed,
   * except those that every run has anyway. It never keeps its old one, with which the others have not been tested.
   */
  passedAfter({ before, tested, current }: States, hasPassed: (job: Job) => boolean): Fingerprints {
    const isSettled = (job: Job): boolean => job.isInEveryRun || hasPassed(job);
    const unsettled = changedInputs(before, tested).filter((input) => !this.jobsFor(input).every(isSettled));
    const editedMeanwhile = changedInputs(tested, current);
    const after = new Map(tested);
    for (const input of [...unsettled, ...editedMeanwhile]) after.set(input, NOT_PASSED);
    return after;
  }

  #testsOf(feature: string): Job[] {
    const loading = this.#filesThatLoad(feature);
    const affected = new Set([feature, ...this.#dependantsOf(feature), ...loading.values().map(ownerOf)]);
    const users = new Set(this.#using((path) => loading.has(path) || ownerOf(path) === feature));
    return this.#jobs.filter((job) => affected.has(job.feature) || users.has(job));
  }

  /** Returns the source files of the feature, and those of other features that load them, however indirectly. */
  #filesThatLoad(feature: string): Set<string> {
    const imports = this.#sources.flatMap((from) =>
      this.#referencesOf(from).files.map((to) => ({ from, to })),
    );
    const importers = Map.groupBy(imports, ({ to }) => to);
    const own = this.#sources.filter((path) => ownerOf(path) === feature);
    return closureOf(own, (path) => importers.get(path)?.map(({ from }) => from) ?? []);
  }

  /** Returns the features that need it, or may. The console's page has no entry, so its imports of types count too. */
  #dependantsOf(feature: string): (string | null)[] {
    const declaring = this.#folders.filter(({ needs }) => needs === null || needs.includes(feature));
    const importing = this.#sources.filter((path) =>
      this.#referencesOf(path).types.some((type) => ownerOf(type) === feature),
    );
    return [...declaring.map(({ name }) => name), ...importing.map(ownerOf)];
  }

  /** A test may name a document by its path, by the end of its path, or by a folder. */
  #readersOf(document: string): Job[] {
    const isNamed = (name: string): boolean =>
      document === name || document.endsWith(`/${name}`) || document.startsWith(`${name}/`);
    return this.#using((path) => isOfTests(path) && this.#referencesOf(path).names.some(isNamed));
  }

  /** If no test names the file, as with a snapshot, the users of the nearest folder around it may read it. */
  #usersOf(helper: string): Job[] {
    let users = this.#using((path) => path === helper);
    for (let folder = posix.dirname(helper); users.length === 0; folder = posix.dirname(folder)) {
      if (folder === 'test') return [...this.#jobs];
      users = this.#using((path) => path.startsWith(`${folder}/`));
    }
    return users;
  }

  #using(isWanted: (path: string) => boolean): Job[] {
    return this.#jobs.filter((job) => this.#uses.get(job)?.values().some(isWanted));
  }

  #referencesOf(path: string): References {
    return this.#references.get(path) ?? { files: [], types: [], names: [] };
  }
}
