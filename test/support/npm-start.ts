import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const root = join(import.meta.dirname, '../..')

/** Runs the script of `npm start` until its output matches `ready`. */
export async function npmStart(flags: readonly string[], ready: RegExp) {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const child = spawn(process.execPath, [scripts.start.replace(/^node /, ''), ...flags], {
    cwd: root,
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, NO_COLOR: '1' },
  })
  const exited = once(child, 'exit')
  const interrupt = async () => {
    child.kill('SIGINT')
    const [code, signal] = await exited
    return { code, signal }
  }
  let output = ''
  await new Promise<void>((resolve, reject) => {
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      output += text
      if (ready.test(output)) resolve()
      if (text.includes('The program has ended')) void interrupt()
    })
    void exited.then(() => reject(new Error(output)))
  })
  return {
    pid: child.pid!,
    output: () => output,
    interrupt,
    [Symbol.asyncDispose]: async () => void (await interrupt()),
  }
}

/** Matches the last lines that `npm start` prints, and captures the addresses of the shop and the dashboard. */
export const SHOP_IS_OPEN = /^ {2}shop +(\S+)\n {2}dashboard +(\S+)\n/m
