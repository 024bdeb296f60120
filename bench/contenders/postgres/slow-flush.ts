import { execFileSync } from 'node:child_process'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CannotRun } from '../../benchmarks/benchmark.ts'
import { execute } from './execute.ts'
import { startPostgres } from './start-postgres.ts'

export const FLUSH_MS = 3

/**
 * Replaces the WAL's sync with a sleep, so that the real disk does not matter. `commit_delay` is no substitute: a
 * commit that arrives during that delay still joins the flush, which flatters group commit.
 */
const sourceOf = (flushMs: number): string => `#include <time.h>
int fdatasync(int fd) { struct timespec left = { 0, ${flushMs} * 1000000 }; while (nanosleep(&left, &left)) {} return 0; }
int fsync(int fd) { return 0; }
`
const SETTINGS = { max_connections: 500, max_wal_size: '4GB', checkpoint_timeout: '1h' }

/** Starts a server whose WAL flush takes `flushMs`, and returns its URL. `cleanup` stops it. */
export async function startSlowPostgres(cleanup: AsyncDisposableStack, flushMs = FLUSH_MS): Promise<string> {
  if (process.platform !== 'linux') throw new CannotRun('the flush delay needs LD_PRELOAD; run it on Linux')
  // The server may run as another user, who cannot read the benchmark's own directory.
  const directory = mkdtempSync(join(tmpdir(), 'dure-slow-flush-'))
  cleanup.defer(() => rmSync(directory, { recursive: true }))
  const library = join(directory, 'slow-flush.so')
  try {
    execFileSync('cc', ['-shared', '-fPIC', '-x', 'c', '-o', library, '-'], { input: sourceOf(flushMs) })
  } catch (cause) {
    const advice = 'install a C compiler with `apt-get install gcc libc6-dev`'
    throw new CannotRun(`cc could not build the flush delay; ${advice} (${cause})`, { cause })
  }
  for (const path of [directory, library]) chmodSync(path, 0o755)

  const server = cleanup.use(await startPostgres())
  const url = server.urls[0]!
  for (const [name, value] of Object.entries(SETTINGS))
    await execute(url, `alter system set ${name} = '${value}'`)
  await server.stop('1')
  const { env } = process
  process.env = { ...env, LD_PRELOAD: library }
  try {
    await server.start('1')
  } finally {
    process.env = env
  }
  // The loader ignores a library that it cannot load, and the benchmark would then measure the real disk.
  const [maps] = await server.query('1', "select pg_read_file('/proc/self/maps') as text")
  if (!String(maps!.text).includes(library))
    throw new CannotRun(`PostgreSQL did not load ${library}; set TMPDIR to a directory that allows execution`)
  return url
}
