// Programs written for 0.1.0 to 0.3.0 import this path to build the arguments of startServer in embed.ts.
export * from '#adapters/config/command-line.ts';
