import { sweep } from './sweep.ts'

sweep(/^link, /)
