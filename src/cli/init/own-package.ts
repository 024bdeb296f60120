// Dure is not in the npm registry, and an installation from git builds it again. So the starter gets a tarball of the
// copy that is running.

import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { startProgram } from '../../runtime/node/platform/processes.ts'

export interface OwnPackage {
  readonly root: string
  readonly version: string
}

const manifestIn = (root: string) => JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** Finds the clone or the installed package. The sources and the builds are at different depths in it. */
export function findOwnRoot(): string | undefined {
  for (let root = dirname(fileURLToPath(import.meta.url)); root !== dirname(root); root = dirname(root))
    if (existsSync(join(root, 'examples/starter'))) return root
  return undefined
}

export function findOwnPackage(): OwnPackage {
  const root = findOwnRoot()
  if (root !== undefined) return { root, version: manifestIn(root).version }
  throw new DureError(
    'unsupported',
    'this copy of Dure lacks the starter: run dure init from a clone or an installed package',
  )
}

export async function packOwnPackage({ root, version }: OwnPackage, signal: AbortSignal): Promise<Buffer> {
  const scratch = await mkdtemp(join(tmpdir(), 'dure-init-'))
  try {
    const isClone = existsSync(join(root, 'tsconfig.json'))
    await pack(isClone ? root : await copyWithoutScripts(root, join(scratch, 'package')), scratch, signal)
    return await readFile(join(scratch, `dure-${version}.tgz`))
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

/** An installed package is already built, and lacks the files of its scripts, some of which npm runs despite --ignore-scripts. */
async function copyWithoutScripts(root: string, copy: string): Promise<string> {
  await cp(root, copy, { recursive: true, filter: (path) => path !== join(root, 'node_modules') })
  const { scripts: _, ...manifest } = manifestIn(root)
  await writeFile(join(copy, 'package.json'), JSON.stringify(manifest, null, 2))
  return copy
}

async function pack(source: string, destination: string, signal: AbortSignal): Promise<void> {
  // A clone is built by its scripts, whatever the user's default.
  const args = ['pack', '--loglevel=error', '--ignore-scripts=false', '--pack-destination', destination]
  const npm = startProgram('npm', args, { cwd: source, signal, stdio: ['ignore', 'ignore', 'pipe'] })
  const failure = await Promise.all([once(npm, 'close'), text(npm.stderr!)]).then(
    ([[code], stderr]) => (code === 0 ? undefined : stderr.trim()),
    messageOf,
  )
  if (signal.aborted) throw new DureError('aborted', 'init was interrupted, and nothing was written')
  if (failure !== undefined)
    throw new DureError(
      'unavailable',
      `npm pack failed, and nothing was written: check that npm works in ${source}\n${failure}`,
    )
}
