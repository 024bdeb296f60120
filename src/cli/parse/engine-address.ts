const ADDRESS = /^(postgres(ql)?:\/\/|env:)/

/**
 * Rewrites the argument `--engine postgres://…` or `--engine env:NAME` to `--postgres`. `--engine` cannot be declared
 * as a global option, because some commands have their own `--engine`.
 */
export function withEngineAddress(args: readonly string[]): readonly string[] {
  const end = args.includes('--') ? args.indexOf('--') : args.length
  return args.map((word, i) => {
    const value = word === '--engine' ? args[i + 1] : /^--engine=(.*)/.exec(word)?.[1]
    return i < end && ADDRESS.test(value ?? '') ? word.replace('--engine', '--postgres') : word
  })
}
