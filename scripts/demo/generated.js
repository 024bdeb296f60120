// The files that `npm start` generates. A separate process writes each, so the demo does not keep the memory of that work.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../paths.js'

/** It is inside the package, so that a bundle can import 'dure', but it is not published. */
const FOLDER = join(root, '.cache/demo')

/** Returns the path of the file `name`. If it is missing or one of its inputs has changed, the script `writer` runs first. */
export function generated(name, writer) {
  const path = join(FOLDER, name)
  if (isCurrent(path)) return path
  const { status, signal, error } = spawnSync(process.execPath, [join(import.meta.dirname, writer)], {
    stdio: ['ignore', 2, 2],
    env: { ...process.env, NODE_OPTIONS: '' },
  })
  if (status === 0) return path
  const found = error?.message ?? signal ?? `exit code ${status}`
  console.error(`npm start: ${path} could not be written (${found}). Fix the error above, then try again.`)
  process.exit(1)
}

/** `inputs` are the paths of the files that `text` was made from. */
export function writeGenerated(name, text, inputs) {
  mkdirSync(FOLDER, { recursive: true })
  const path = join(FOLDER, name)
  replace(path, text)
  replace(
    `${path}.inputs`,
    JSON.stringify({ root, inputs: inputs.map((input) => [input, modifiedMs(input)]) }),
  )
}

function isCurrent(path) {
  if (!existsSync(path) || !existsSync(`${path}.inputs`)) return false
  const recorded = JSON.parse(readFileSync(`${path}.inputs`, 'utf8'))
  return recorded.root === root && recorded.inputs.every(([input, ms]) => modifiedMs(input) === ms)
}

/** Renames the file into place, because another process may be reading it. */
function replace(path, text) {
  writeFileSync(`${path}.${process.pid}`, text)
  renameSync(`${path}.${process.pid}`, path)
}

const modifiedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs
