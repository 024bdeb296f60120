import { sweep } from './sweep.ts'

// `link, pause` is left to `run.ts`: with seed 4, a new write waits 7 seconds behind the scan.
sweep(/^link, (?!pause)/)
