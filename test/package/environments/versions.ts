/**
 * The runtimes and tools of the environments. `docs/reference/support.md` lists them.
 */
export const VERSIONS = {
  bun: '1.5.0',
  typescript: '5.9.3',
  nestjs: '11.2.16',
  jest: '30.5.2',
  esbuild: '0.28.2',
  webpack: '5.114.6',
  next: '16.5.3',
} as const
