import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const ROOT = join(import.meta.dirname, '../../..')

const linesOf = (text: string): string[] =>
  text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))

const WILDCARDS: Readonly<Record<string, string>> = { '**/': '(.*/)?', '*': '[^/]*', '.': '\\.' }

/** Reads the `.dockerignore` of a build context. As in Docker, the last rule that matches a path or a parent decides. */
export function contextOf(directory: string): (path: string) => boolean {
  const rules = linesOf(readFileSync(join(directory, '.dockerignore'), 'utf8')).map((line) => {
    const pattern = line.replace(/^!/, '').replaceAll(/\*\*\/|[*.]/g, (wildcard) => WILDCARDS[wildcard]!)
    return { isException: line.startsWith('!'), pattern: new RegExp(`^${pattern}(/|$)`) }
  })
  return (path) => rules.findLast(({ pattern }) => pattern.test(path))?.isException ?? true
}

export const isInContext = contextOf(ROOT)

/** The files of a fresh clone. */
export const trackedFiles = (): string[] =>
  execFileSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8', maxBuffer: Infinity })
    .split('\0')
    .filter((path) => path !== '' && existsSync(join(ROOT, path)))

export interface Instruction {
  readonly name: string
  readonly text: string
}

export function readContainerfile(path: string): Instruction[] {
  return linesOf(readFileSync(path, 'utf8').replaceAll('\\\n', '')).map((line) => {
    const [, name, text] = /^(\w+) (.*)$/.exec(line)!
    return { name: name!, text: text! }
  })
}
