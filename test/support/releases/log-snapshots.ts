/**
 * Makes a node of any release, or of today's code, log a line for each snapshot that it has installed. Releases report
 * that only as a coverage mark. Load this file with `--import`.
 */
import { dirname, extname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isMainThread } from 'node:worker_threads'

const POLL_MS = 100

if (isMainThread) {
  const program = process.argv[1]!
  const path = join(dirname(program), `../../foundation/marks${extname(program)}`)
  const { markCounts }: typeof import('../../../src/foundation/marks.ts') = await import(
    pathToFileURL(path).href
  )
  let printed = 0
  setInterval(() => {
    for (; printed < markCounts().get('node/snapshot-installed')!; printed++)
      process.stderr.write('test: installed a snapshot\n')
  }, POLL_MS).unref()
}
