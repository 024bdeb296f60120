import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryDirectory } from '../temporary-directory.ts'

const root = join(import.meta.dirname, '../../..')

/** Extracts a commit of this clone's history into a temporary directory, which uses the packages of this checkout. */
export function checkOut(commit: string): { readonly directory: string } & Disposable {
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 1 << 28 })
  const directory = temporaryDirectory('release')
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction')
  // From `3f3a729` on, a node imports browser pages that are generated.
  const buildPages = join(directory, 'bin/build-pages.js')
  if (existsSync(buildPages)) execFileSync(process.execPath, [buildPages])
  return { directory, [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }) }
}
