import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isLong } from '../size.ts'
import { unpackDirectory } from './packed-directory.ts'

/** The commits of the releases from 0.1.0 on. `test/compatibility/data` has the data of each. */
const releases = [
  '8c670ad',
  'df238f8',
  '3f3a729',
  'd0fd73ef',
  'e9567fdc',
  'a41d3011',
  '72005c79',
  '7cdaf104',
] as const
/** The latest release, from which users upgrade to today's code. */
export const previousRelease = '7cdaf104' satisfies (typeof releases)[number]
/** The protocol version that a cluster of the previous release uses. */
export const PREVIOUS_PROTOCOL_VERSION = 13
/** The releases that have queues, topics, sagas and the PostgreSQL engine. */
export const releasesWithBlocks = releases.slice(1)
/** CI opens the directory of every release, and the other stores of only the first and the last. */
export const releasesOnEveryStore = releasesWithBlocks.filter(
  (commit, at) => isLong || at === 0 || commit === previousRelease,
)
/** 0.4.0, the last release whose nodes speak an older protocol than those of the previous release. */
export const outdatedRelease = 'd0fd73ef'

/** The program and the library of an earlier release. */
export interface Release {
  /** Runs a node, as `src/cli/node/main.ts` does: `ProcessCluster.start({ program })`. */
  readonly program: string
  /** The exports of `dure` in that release. They are typed with today's types, but newer names are missing. */
  load(): Promise<typeof import('../../../src/entries/index.ts')>
  /** The exports of `dure/engines/postgres`. */
  loadPostgres(): Promise<typeof import('../../../src/entries/postgres.ts')>
  loadBackupReader(): Promise<typeof import('../../../src/cluster/storage/snapshot/backup-reader.ts')>
}

const cache = join(import.meta.dirname, '../../../node_modules/.cache')

/**
 * The code of an earlier release, for tests of upgrades. It comes from a file beside this one, so that no git history is
 * needed; `pack-release.ts` made it.
 *
 * ```ts
 * const release = openRelease(previousRelease)
 * await using cluster = await ProcessCluster.start({ program: release.program })
 * const { open } = await release.load()
 * await using dure = await open({ connect: cluster.addresses })
 * ```
 */
export function openRelease(commit: typeof previousRelease | typeof outdatedRelease): Release {
  const packed = readFileSync(join(import.meta.dirname, `${commit}.br`))
  const digest = createHash('sha256').update(packed).digest('hex').slice(0, 12)
  // The release is placed below node_modules, so that it can resolve the packages that it does not bundle.
  const directory = join(cache, `dure-${commit}-${digest}`)
  if (!existsSync(directory)) unpack(packed, directory)
  const load = (file: string) => import(pathToFileURL(join(directory, 'entries', file)).href)
  return {
    program: join(directory, 'cli/node/main.js'),
    load: () => load('index.js'),
    loadPostgres: () => load('postgres.js'),
    loadBackupReader: () => load('../cluster/storage/snapshot/backup-reader.js'),
  }
}

/** The path of a package entry. Before `3f3a729`, the entries had no folder of their own. */
export const entryPath = (src: string, file: string): string =>
  existsSync(join(src, 'entries')) ? join(src, 'entries', file) : join(src, file)

/** The path of the program that runs a node. Before `d0fd73ef`, it was in `server/`. */
export const nodeProgramPath = (src: string): string =>
  join(src, existsSync(join(src, 'cli/node')) ? 'cli/node' : 'server', 'main.ts')

/** Several tests may unpack concurrently, so the directory gets its final name only when it is complete. */
function unpack(packed: Buffer, directory: string): void {
  mkdirSync(cache, { recursive: true })
  const unfinished = mkdtempSync(`${directory}-`)
  unpackDirectory(packed, unfinished)
  try {
    renameSync(unfinished, directory)
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true })
    if (!existsSync(directory)) throw error
  }
}
