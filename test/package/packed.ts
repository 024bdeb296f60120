import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { inject, vi } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')

/**
 * Returns the path of the tarball of this checkout. The test files of one run share it: the first caller packs it, and
 * the others wait. `DURE_TARBALL` names an existing tarball instead.
 */
export async function packedPackage(): Promise<string> {
  if (process.env.DURE_TARBALL !== undefined) return resolve(process.env.DURE_TARBALL)
  const directory = join(inject('runDirectory'), 'packed')
  const [tarball, failure] = [join(directory, 'dure.tgz'), join(directory, 'failure.txt')]
  const isFirst = await mkdir(directory).then(
    () => true,
    (error: NodeJS.ErrnoException) => (error.code === 'EEXIST' ? false : Promise.reject(error)),
  )
  if (isFirst) await pack(directory, tarball).catch((error: Error) => writeFile(failure, error.message))
  await vi.waitUntil(() => existsSync(tarball) || existsSync(failure), { timeout: 300_000 })
  if (existsSync(failure)) throw new Error(await readFile(failure, 'utf8'))
  return tarball
}

async function pack(directory: string, tarball: string): Promise<void> {
  await promisify(execFile)('npm', ['pack', '--pack-destination', directory], {
    cwd: ROOT,
    shell: process.platform === 'win32',
    maxBuffer: 64 << 20,
  })
  const [name] = await readdir(directory)
  await rename(join(directory, name!), tarball)
}
