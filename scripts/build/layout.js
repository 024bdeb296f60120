// What the build reads and where it writes.
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { root } from '../paths.js'

export const src = join(root, 'src')
export const dist = join(root, 'dist')
export const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** The files of src/entries that package.json exports, without their extension. */
export const entryNames = Object.values(manifest.exports).flatMap((conditions) =>
  typeof conditions === 'string' ? [] : [basename(conditions.default, '.js')],
)
