// `npm test`: runs vitest once. Vitest would also color output that is piped.
if (!process.stdout.isTTY && process.env.FORCE_COLOR === undefined) process.env.NO_COLOR = '1'
process.argv.splice(2, 0, 'run')
await import('../node_modules/vitest/vitest.mjs')
