/** The system that the `holdfast` command loads. */
export { shop } from './shop.ts'
