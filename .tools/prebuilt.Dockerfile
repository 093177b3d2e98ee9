# `make image` compiles the binary on the host and packages it with this file. It is not a stage of
# the main Dockerfile, because Docker's classic builder also runs stages that a target does not use.
FROM scratch
COPY fairlead /fairlead
# Empty folders with an owner, so that volumes mounted on them belong to the user below.
COPY --chown=10001:10001 volumes/ /
USER 10001:10001
ENV FAIRLEAD_SERVER_DIR=/data
EXPOSE 7700
ENTRYPOINT ["/fairlead"]
CMD ["server"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=5 CMD ["/fairlead", "health"]
