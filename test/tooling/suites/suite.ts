import { isSlowFile, kindOf, type TestKind } from './kinds.ts'

/** What `.ci/install-servers` can install. */
export type Server =
  | 'cassandra'
  | 'chromium'
  | 'compose'
  | 'etcd'
  | 'etcd-newest'
  | 'frameworks'
  | 'kafka'
  | 'kafka-oldest'
  | 'kubernetes'
  | 'librdkafka'
  | 'mariadb'
  | 'mysql'
  | 'mysql-oldest'
  | 'namespaces'
  | 'pgbouncer'
  | 'postgres'
  | 'postgres-oldest'
  | 'python3'
  | 'systemd'
  | 'zipkin'

/** A set of test files. */
export interface Selection {
  /** Folders, relative to the root. In `src/`, where tests lie beside their code, also the start of a file's path. By default, all files. */
  readonly paths?: readonly string[]
  /** Only the files of this kind. */
  readonly kind?: TestKind
  /** Only the files that are marked as slow, or only the others. */
  readonly isSlow?: boolean
  /** Without these files, which another suite runs. */
  readonly except?: readonly Selection[]
}

export interface Suite extends Selection {
  readonly name: string
  /** What it checks, and at what size. `--list` prints it. */
  readonly description: string
  /** Sizes and variants. */
  readonly env?: Readonly<Record<string, string>>
  /** Installed before the suite runs. */
  readonly servers?: readonly Server[]
  /** The suite only computes and does not depend on real time, so it runs beside the others at a low priority. */
  readonly isBackground?: boolean
  /** If the suites before it take longer, it is reported as left out. A suite that the command names always runs. */
  readonly startsWithinMs?: number
  /** The number of parallel jobs among which the GitHub workflow divides the files (default 1). */
  readonly shards?: number
}

export interface ExpectedSkip {
  /** Matches `FILE > SUITE > TEST`, followed by the note of the skip if it has one. */
  readonly test: RegExp
  readonly reason: string
  /** Only this suite may skip it. By default, any may. */
  readonly suite?: string
}

export interface Tier {
  readonly suites: readonly Suite[]
  readonly env?: Readonly<Record<string, string>>
  /** If this is given, any other skipped test or missing prerequisite fails its suite. */
  readonly expectedSkips?: readonly ExpectedSkip[]
}

/** Whether the selection has the test file at `path`, which is relative to the root. */
export function runsFile({ paths = [''], kind, isSlow, except = [] }: Selection, path: string): boolean {
  return (
    paths.some((start) => path.startsWith(start)) &&
    (kind === undefined || kind === kindOf(path)) &&
    (isSlow === undefined || isSlow === isSlowFile(path)) &&
    !except.some((other) => runsFile(other, path))
  )
}

export function unexpectedSkips(tier: Tier, suite: Suite, skips: readonly string[]): readonly string[] {
  if (tier.expectedSkips === undefined) return []
  const expected = tier.expectedSkips.filter((skip) => (skip.suite ?? suite.name) === suite.name)
  return skips.filter((skip) => !expected.some(({ test }) => test.test(skip)))
}
