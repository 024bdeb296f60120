// Collects the licence notices of the packages that are bundled into dist/.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../paths.js'
import { pageInputs, pages } from './pages.js'

const PACKAGE_FOLDER = /^.*node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/

export function writeLicences(dist, moduleIds) {
  const inPages = pages.flatMap(pageInputs).map((path) => join(root, path))
  const folders = [...moduleIds, ...inPages].flatMap((path) => path.match(PACKAGE_FOLDER)?.[0] ?? [])
  const notices = [...new Set(folders)].sort().map(noticeOf)
  writeFileSync(
    join(dist, 'THIRD-PARTY-LICENSES.md'),
    ['# Packages bundled into Dure\n', ...notices].join('\n'),
  )
}

function noticeOf(folder) {
  const { name, version, license, author } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file))
  const texts = files.map((file) => readFileSync(join(folder, file), 'utf8').trim())
  if (texts.length === 0 && license === undefined)
    throw new Error(`${name} is bundled, but ${folder} names no licence`)
  if (texts.length === 0)
    texts.push(
      `Licence: ${license}. Author: ${author?.name ?? author}. The package contains no licence file.`,
    )
  return `## ${name} ${version}\n\n${texts.join('\n\n')}\n`
}
